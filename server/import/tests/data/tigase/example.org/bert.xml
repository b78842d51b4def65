<?xml version='1.0' encoding='UTF-8'?>
<user xmlns='urn:xmpp:pie:0' xmlns:xi='http://www.w3.org/2001/XInclude' name="bert" xmlns:tigase="tigase:xep-0227:user:0" tigase:status="banned">
<query xmlns='jabber:iq:roster'><item jid="anna@example.org" subscription="both"/></query>
<plain-credentials xmlns='tigase:xep-0227:sasl:0#plain' mechanism='PLAIN'><password>YmVydHMgcGFzc3dvcmQ=</password></plain-credentials>
</user>
