# org/igniterealtime/smack/inttest/util/IntegrationTestRosterUtil.java
# All tests share two accounts, and decide from the client's copy of the roster whether to subscribe. That copy may not
# yet show what the previous test did.
/^ *\(ensureSubscribedTo\|notInRoster\)(conOne, conTwo/ i eider.Rosters.settle(conOne, conTwo);
/^ *\(ensureSubscribedTo\|notInRoster\)(conTwo, conOne/ a eider.Rosters.settle(conOne, conTwo);
