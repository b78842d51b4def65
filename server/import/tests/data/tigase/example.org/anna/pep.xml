<?xml version='1.0' encoding='UTF-8'?>
<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'>
<configure node="http://jabber.org/protocol/nick"><x xmlns="jabber:x:data" type="form"><field var="pubsub#access_model" type="list-single"><value>presence</value><option><value>open</value></option></field><field var="pubsub#persist_items" type="boolean"><value>true</value></field><field var="tigase#presence_expired" type="boolean"><value>0</value></field></x></configure>
<affiliations node="http://jabber.org/protocol/nick"><affiliation jid="anna@example.org" affiliation="owner"/></affiliations>
</pubsub>
<pubsub xmlns='http://jabber.org/protocol/pubsub'>
<items node="http://jabber.org/protocol/nick"><item id="current" xmlns:tigase="tigase:xep-0227:pubsub:0" tigase:stableId="0b6f3c1e-7a52-4d09-9c44-5e1d2f8a6b03"><nick xmlns="http://jabber.org/protocol/nick">Anni</nick></item></items>
<archive xmlns='urn:xmpp:pie:0#mam' node="http://jabber.org/protocol/nick"></archive>
</pubsub>
