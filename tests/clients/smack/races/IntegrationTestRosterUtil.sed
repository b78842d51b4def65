# org/igniterealtime/smack/inttest/util/IntegrationTestRosterUtil.java
# All tests share two accounts, and decide from the client's copy of the roster whether to subscribe. That copy may not
# yet show what the previous test did.
/^ *\(ensureSubscribedTo\|notInRoster\)(conOne, conTwo/ i eider.Rosters.settle(conOne, conTwo);
/^ *\(ensureSubscribedTo\|notInRoster\)(conTwo, conOne/ a eider.Rosters.settle(conOne, conTwo);
# Some tests leave a subscription request unanswered, and a server does not deliver a second one (RFC 6121, A.3.1).
/final SubscribeListener subscribeListener/ i eider.Rosters.withdrawRequest(presenceRequestingConnection, presenceRequestReceiverConnection);
