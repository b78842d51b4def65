<server-data xmlns='urn:xmpp:pie:0'>
  <host jid='other.localhost'>
    <user name='philomela-0' password='pencil'>
      <query xmlns='jabber:iq:roster'><item jid='dora@other.localhost' name='unmistakable' subscription='both'/></query>
      <vCard xmlns='vcard-temp'><FN>unmistakable</FN></vCard>
      <query xmlns='jabber:iq:private'><unmistakable xmlns='urn:example'/></query>
      <archive xmlns='urn:xmpp:pie:0#mam'>
        <result xmlns='urn:xmpp:mam:2' id='unmistakable'>
          <forwarded xmlns='urn:xmpp:forward:0'>
            <delay xmlns='urn:xmpp:delay' stamp='2020-01-01T00:00:00Z'/>
            <message xmlns='jabber:client' type='chat' from='philomela-0@other.localhost/tapestry' to='dora@other.localhost'>
              <body>unmistakable</body>
            </message>
          </forwarded>
        </result>
      </archive>
    </user>
    <user name='dora' password='pencil'>
      <query xmlns='jabber:iq:roster'><item jid='philomela-0@other.localhost' subscription='both'/></query>
    </user>
  </host>
</server-data>
