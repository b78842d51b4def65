<?xml version='1.0' encoding='UTF-8'?>
<muc xmlns='tigase:xep-0227:muc:0'>
<xi:include href='muc.example.org/team.xml'/>
</muc>
