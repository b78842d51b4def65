<?xml version='1.0' encoding='UTF-8'?>
<host xmlns='urn:xmpp:pie:0' xmlns:xi='http://www.w3.org/2001/XInclude' jid="example.org">
<xi:include href='example.org/anna.xml'/>
<xi:include href='example.org/bert.xml'/>
<vhost hostname="example.org" enabled="true"/>
<xi:include href='muc.example.org.xml'/>
</host>
