// go-xmpp logs in with SASL2, SCRAM with channel binding, and Bind 2. It is cut off and comes back by FAST. The library has
// no stream management and queries no archive, so it depends on the delivery of offline messages.
package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/xmppo/go-xmpp"
)

const timeout = 20 * time.Second

var (
	host           = os.Getenv("EIDER_HOST")
	passed, failed int
)

func check(name string, condition bool, detail any) {
	if condition {
		passed++
		fmt.Println("ok     ", name)
	} else {
		failed++
		fmt.Println("FAILED ", name, detail)
	}
}

// require ends the scenario on an error.
func require(name string, err error) {
	check(name, err == nil, err)
	if err != nil {
		finish()
	}
}

func finish() {
	fmt.Printf("%d passed, %d failed\n", passed, failed)
	os.Exit(min(failed, 1))
}

// relay passes one connection on to the server. The library hides its socket, so this is where the connection is cut.
func relay(port string) (address string, cut func(), err error) {
	server, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		return "", nil, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	go func() {
		defer listener.Close()
		if client, err := listener.Accept(); err == nil {
			defer client.Close()
			go io.Copy(server, client)
			io.Copy(client, server)
		}
	}()
	return listener.Addr().String(), func() { server.Close() }, nil
}

// logIn uses STARTTLS with the password, and direct TLS without the password if there is a token.
func logIn(jid string, fast xmpp.Fast, invalidate bool) (*xmpp.Client, func(), error) {
	options := xmpp.Options{
		User:           jid,
		TLSConfig:      &tls.Config{ServerName: host},
		SSDP:           true,
		UserAgentID:    "d4565fa7-4d72-4749-b3d3-740edbf87770",
		Fast:           true,
		FastToken:      fast.Token,
		FastMechanism:  fast.Mechanism,
		FastInvalidate: invalidate,
	}
	port := os.Getenv("EIDER_DIRECT_PORT")
	if fast.Token == "" {
		port = os.Getenv("EIDER_PORT")
		// The library leaves SASLprep (RFC 4013) to its caller.
		options.Password = strings.ReplaceAll(os.Getenv("EIDER_PASSWORD"), "½", "1\u20442")
		options.NoTLS, options.StartTLS = true, true
	}
	address, cut, err := relay(port)
	if err != nil {
		return nil, nil, err
	}
	options.Host = address
	client, err := options.NewClient()
	return client, cut, err
}

// await reads until a stanza of this type fits.
func await[T any](client *xmpp.Client, fits func(T) bool) error {
	done := make(chan error, 1)
	go func() {
		for {
			stanza, err := client.Recv()
			if wanted, ok := stanza.(T); err != nil || ok && fits(wanted) {
				done <- err
				return
			}
		}
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(timeout):
		return errors.New("nothing came")
	}
}

func say(from *xmpp.Client, to, text string) {
	_, _, err := from.Send(xmpp.Chat{Remote: to, Type: "chat", Text: text})
	require("a message is sent", err)
}

func hear(client *xmpp.Client, text string) {
	require("the message arrives: "+text, await(client, func(chat xmpp.Chat) bool { return chat.Text == text }))
}

func main() {
	account := os.Getenv("EIDER_ROMEO")
	juliet, _, err := logIn(os.Getenv("EIDER_JULIET"), xmpp.Fast{}, false)
	require("login of juliet", err)
	romeo, cut, err := logIn(account, xmpp.Fast{}, false)
	require("login of romeo", err)
	jid, fast := romeo.JID(), romeo.Fast
	check("SCRAM with channel binding", strings.HasSuffix(romeo.Mechanism, "-PLUS"), romeo.Mechanism)
	check("Bind 2 keeps the tag", strings.HasPrefix(jid, account+"/go-xmpp/"), jid)
	check("a token is issued", fast.Token != "" && fast.Expiry.After(time.Now()), fast.Expiry)

	// Without stream management, a message is lost until the server notices the cut. Juliet is told when it has.
	_, err = romeo.SendOrg("<presence to='" + juliet.JID() + "'/>")
	require("directed presence is sent", err)
	require("romeo is available", await(juliet, func(p xmpp.Presence) bool { return p.From == jid }))
	cut()
	require("romeo is cut off", await(juliet, func(p xmpp.Presence) bool { return p.From == jid && p.Type == "unavailable" }))
	say(juliet, account, "while you were away")

	// Behind the load balancer, these connections go to three members.
	for turn := range 3 {
		romeo, cut, err = logIn(account, fast, turn == 2)
		require("romeo comes back", err)
		check("by FAST, with the same resource", romeo.Mechanism == xmpp.HT_SHA_256_EXPR && romeo.JID() == jid, romeo.JID())
		if turn == 0 {
			hear(romeo, "while you were away")
		}
		say(romeo, juliet.JID(), fmt.Sprint("back ", turn))
		hear(juliet, fmt.Sprint("back ", turn))
		cut()
	}
	_, _, err = logIn(account, fast, false)
	check("an invalidated token is refused", err != nil && strings.HasPrefix(err.Error(), "auth failure"), err)
	finish()
}
