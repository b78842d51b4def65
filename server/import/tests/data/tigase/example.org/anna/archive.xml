<?xml version='1.0' encoding='UTF-8'?>
<archive xmlns='urn:xmpp:pie:0#mam'>
<result xmlns="urn:xmpp:mam:2" id="0b6f3c1e-7a52-4d09-9c44-5e1d2f8a6b01"><forwarded xmlns="urn:xmpp:forward:0"><delay xmlns="urn:xmpp:delay" stamp="2024-05-01T10:00:00.250Z"/><message xmlns="jabber:client" type="chat" from="anna@example.org/phone" to="bert@example.org"><body>Lunch?</body></message></forwarded></result>
<result xmlns="urn:xmpp:mam:2" id="0b6f3c1e-7a52-4d09-9c44-5e1d2f8a6b02"><forwarded xmlns="urn:xmpp:forward:0"><delay xmlns="urn:xmpp:delay" stamp="2024-05-01T10:01:00.000Z"/><message xmlns="jabber:client" type="chat" from="bert@example.org/desk" to="anna@example.org"><body>Yes 🍜</body></message></forwarded></result>
</archive>
