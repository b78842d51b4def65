<?xml version='1.0' encoding='UTF-8'?>
<room jid="team@muc.example.org" createdAt="2024-04-01T08:00:00Z" createdBy="anna@example.org">
<config><x xmlns="jabber:x:data" type="form"><field var="muc#roomconfig_roomname" type="text-single"><value>Team</value></field><field var="muc#roomconfig_persistentroom" type="boolean"><value>1</value></field><field var="muc#roomconfig_membersonly" type="boolean"><value>1</value></field><field var="muc#roomconfig_anonymity" type="list-single"><value>semianonymous</value></field><field var="tigase#presence_filtering" type="boolean"><value>1</value></field></x></config>
<affiliations><affiliation jid="anna@example.org" affiliation="owner" nick="Anni" persistent="false"/><affiliation jid="bert@example.org" affiliation="member" persistent="false"/></affiliations>
<archive xmlns='urn:xmpp:pie:0#mam'>
<result xmlns="urn:xmpp:mam:2" id="0b6f3c1e-7a52-4d09-9c44-5e1d2f8a6b04" sender="anna@example.org/phone"><forwarded xmlns="urn:xmpp:forward:0"><delay xmlns="urn:xmpp:delay" stamp="2024-05-02T09:00:00.000Z"/><message xmlns="jabber:client" type="groupchat" from="team@muc.example.org/Anni"><body>Good morning</body></message></forwarded></result>
</archive>
</room>
