// Advanced message processing (XEP-0079), which Smack supports but its integration tests do not cover.
import org.jivesoftware.smack.filter.FromMatchesFilter;
import org.jivesoftware.smack.filter.AndFilter;
import org.jivesoftware.smack.filter.StanzaIdFilter;
import org.jivesoftware.smack.packet.Message;
import org.jivesoftware.smack.tcp.XMPPTCPConnection;
import org.jivesoftware.smack.tcp.XMPPTCPConnectionConfiguration;
import org.jivesoftware.smackx.amp.AMPDeliverCondition;
import org.jivesoftware.smackx.amp.AMPManager;
import org.jivesoftware.smackx.amp.packet.AMPExtension;

public class Amp {
    public static void main(String[] args) throws Exception {
        var configuration = XMPPTCPConnectionConfiguration.builder()
            .setXmppAddressAndPassword(System.getenv("EIDER_ROMEO"), System.getenv("EIDER_PASSWORD"))
            .setHost(System.getenv("EIDER_HOST"))
            .setPort(Integer.parseInt(System.getenv("EIDER_PORT")))
            .setSendPresence(false);
        var connection = new XMPPTCPConnection(configuration.build());
        connection.setReplyTimeout(30_000);
        connection.connect().login();
        if (!AMPManager.isActionSupported(connection, AMPExtension.Action.alert) || !AMPDeliverCondition.isSupported(connection)) {
            throw new AssertionError("Smack does not discover the support");
        }

        // This session has sent no presence, so a message to its account would be stored.
        var rules = new AMPExtension();
        rules.addRule(new AMPExtension.Rule(AMPExtension.Action.alert, new AMPDeliverCondition(AMPDeliverCondition.Value.stored)));
        Message message = connection.getStanzaFactory().buildMessageStanza()
            .to(connection.getUser().asBareJid()).setBody("now or never").addExtension(rules).build();
        var isReply = new AndFilter(new StanzaIdFilter(message), FromMatchesFilter.createFull(connection.getXMPPServiceDomain()));
        Message reply = connection.createStanzaCollectorAndSend(isReply, message).nextResultOrThrow();
        var alert = (AMPExtension) reply.getExtensionElement(AMPExtension.ELEMENT, AMPExtension.NAMESPACE);
        if (alert.getStatus() != AMPExtension.Status.alert || !alert.getRules().get(0).getCondition().getValue().equals("stored")) {
            throw new AssertionError(reply.toXML());
        }
        connection.disconnect();
        System.out.println("ok      advanced message processing");
    }
}
