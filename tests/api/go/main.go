// Calls the API through the client that go_client.py generates into the directory eider. Arguments: the server's URL, a token.
package main

import (
	"context"
	"log"
	"net/http"
	"os"

	"backend/eider"

	// The generated client needs this module, so go.mod must keep it while that client is absent.
	_ "github.com/oapi-codegen/runtime"
)

func authorize(_ context.Context, request *http.Request) error {
	request.Header.Set("Authorization", "Bearer "+os.Args[2])
	return nil
}

func main() {
	ctx, account, password := context.Background(), "安娜@localhost", "a-long-pass-1"
	client, err := eider.NewClientWithResponses(os.Args[1], eider.WithRequestEditorFn(authorize))
	if err != nil {
		log.Fatal(err)
	}

	for _, status := range []int{http.StatusOK, http.StatusConflict} {
		added, err := client.UserAddWithResponse(ctx, nil, eider.UserAddRequest{Account: account, Password: &password})
		if err != nil {
			log.Fatal(err)
		}
		if added.StatusCode() != status {
			log.Fatalf("user-add: not %d, but %s", status, added.Body)
		}
	}

	listed, err := client.UserListWithResponse(ctx, &eider.UserListParams{})
	if err != nil {
		log.Fatal(err)
	}
	if listed.JSON200 == nil || len(listed.JSON200.Result) != 1 || listed.JSON200.Result[0].Account != account {
		log.Fatalf("user-list: %s", listed.Body)
	}
}
