package eider;

import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.jivesoftware.smack.SmackException.NotConnectedException;
import org.jivesoftware.smack.XMPPConnection;
import org.jivesoftware.smack.packet.Presence;
import org.jivesoftware.smack.roster.Roster;
import org.jivesoftware.smack.roster.RosterEntry;
import org.jivesoftware.smackx.ping.packet.Ping;

public class Rosters {
    /** Waits until the server has handled what both have sent, and both have handled the resulting roster pushes. */
    public static void settle(XMPPConnection one, XMPPConnection two) throws NotConnectedException, InterruptedException {
        for (XMPPConnection connection : List.of(one, two, one, two)) {
            Ping ping = new Ping(connection.getUser());
            CountDownLatch answered = new CountDownLatch(1);
            // Synchronous listeners and roster pushes share one ordered queue.
            connection.addOneTimeSyncCallback(
                pong -> answered.countDown(), stanza -> ping.getStanzaId().equals(stanza.getStanzaId()));
            connection.sendStanza(ping);
            if (!answered.await(connection.getReplyTimeout(), TimeUnit.MILLISECONDS)) {
                throw new AssertionError("No answer to a ping of " + connection.getUser() + " to itself");
            }
        }
    }

    /** Withdraws the user's pending subscription request to the contact, if there is one. */
    public static void withdrawRequest(XMPPConnection user, XMPPConnection contact) throws NotConnectedException, InterruptedException {
        RosterEntry entry = Roster.getInstanceFor(user).getEntry(contact.getUser().asBareJid());
        if (entry != null && entry.isSubscriptionPending()) {
            user.sendStanza(user.getStanzaFactory().buildPresenceStanza().ofType(Presence.Type.unsubscribe).to(entry.getJid()).build());
            settle(user, contact);
        }
    }
}
