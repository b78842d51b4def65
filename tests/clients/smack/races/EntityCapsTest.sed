# org/jivesoftware/smackx/caps/EntityCapsTest.java
# The same two races as in IntegrationTestRosterUtil. The test before this class may leave a request unanswered.
/RosterUtil.ensureSubscribed(/ {
i eider.Rosters.settle(conOne, conTwo);
i eider.Rosters.withdrawRequest(conOne, conTwo); eider.Rosters.withdrawRequest(conTwo, conOne);
a eider.Rosters.settle(conOne, conTwo);
}
# Sending listeners run in another thread, possibly after the assertion that depends on them.
/assertTrue(discoInfoSend.get()/ i waitUntilTrue(discoInfoSend::get);
