# org/jivesoftware/smack/AbstractXMPPConnection.java
# A blocking call returns before the listeners have seen its reply. A listener that a test adds after join() then receives
# the join presence, and one that waits for a refusal is removed too early. Wake the caller after the listeners.
1633,1635 { H; d }
/listenerSemaphore.acquireUninterruptibly/ G
