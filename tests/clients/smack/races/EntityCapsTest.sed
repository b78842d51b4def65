# org/jivesoftware/smackx/caps/EntityCapsTest.java
# The same race as in IntegrationTestRosterUtil.
/RosterUtil.ensureSubscribed(/ s/.*/eider.Rosters.settle(conOne, conTwo); & eider.Rosters.settle(conOne, conTwo);/
# Sending listeners run in another thread, possibly after the assertion that depends on them.
/assertTrue(discoInfoSend.get()/ i waitUntilTrue(discoInfoSend::get);
