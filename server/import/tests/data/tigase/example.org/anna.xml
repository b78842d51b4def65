<?xml version='1.0' encoding='UTF-8'?>
<user xmlns='urn:xmpp:pie:0' xmlns:xi='http://www.w3.org/2001/XInclude' name="anna" xmlns:tigase="tigase:xep-0227:user:0" tigase:status="active">
<query xmlns='jabber:iq:roster'><item jid="bert@example.org" subscription="both" name="Bert"><group>Friends</group></item><item jid="cleo@example.net" subscription="none" ask="subscribe"/></query>
<vCard xmlns="vcard-temp"><FN>Anna &amp; Ö</FN></vCard>
<query xmlns='jabber:iq:privacy'><default name="default"/><list name="default"><item type="jid" value="spam@example.net" action="deny" order="0"/></list></query>
<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'><iter-count>4096</iter-count><salt>dGlnYXNlIHNhbHQ=</salt><server-key>RDHbMLVKxWpM/XbRoQN8wHVVKaw=</server-key><stored-key>Ry8MjDgjUjiVpx43IEEBgxdo9io=</stored-key></scram-credentials>
<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-256'><iter-count>4096</iter-count><salt>dGlnYXNlIHNhbHQ=</salt><server-key>iGW5uGqBCe8FYiXnUdu33ri4tz+PM+vxYgx8BVchqM4=</server-key><stored-key>Pzybl0KObW/KUknCgwKZp8S/Kr+KQ8MV2IH6BeQ29M4=</stored-key></scram-credentials>
<query xmlns='jabber:iq:private'><notes xmlns="urn:example:notes">milk</notes></query>
<xi:include href='example.org/anna/archive.xml'/>
<xi:include href='example.org/anna/pep.xml'/>
</user>
