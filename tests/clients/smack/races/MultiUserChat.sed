# org/jivesoftware/smackx/muc/MultiUserChat.java
# leave() holds the room's monitor while it waits, so the listener for the same presence must not need that monitor.
/void userHasLeft/ s/synchronized //
