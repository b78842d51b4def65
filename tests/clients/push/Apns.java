// Pushy's mock of APNs: `Apns PUBLIC_KEY TOKEN...`. It prints its port, and then each request as a line of JSON.
// A token that starts with 410 expires with its first request, and one that starts with 411 expired when the mock started.
// For one that starts with 429 or 503, the first request gets that status.

import module java.base;

import com.eatthepath.json.JsonSerializer;
import com.eatthepath.pushy.apns.auth.ApnsVerificationKey;
import com.eatthepath.pushy.apns.server.*;
import io.netty.buffer.ByteBuf;
import io.netty.handler.codec.http2.Http2Headers;

public class Apns {
    static final String TOPIC = "org.example.chat";
    static final Set<String> seen = Collections.synchronizedSet(new HashSet<>());
    static final Map<String, Instant> expired = Collections.synchronizedMap(new HashMap<>());

    public static void main(String[] arguments) throws Exception {
        var key = ApnsVerificationKey.loadFromPkcs8File(new File(arguments[0]), "TEAM", "KEY");
        var tokens = Set.of(Arrays.copyOfRange(arguments, 1, arguments.length));
        tokens.stream().filter(token -> token.startsWith("411")).forEach(token -> expired.put(token, Instant.now()));
        var topics = Map.of(TOPIC, tokens, TOPIC + ".voip", tokens);
        var validators = new ValidatingPushNotificationHandlerFactory(
            topics, expired, Map.of("KEY", key), Map.of(key, topics.keySet()));
        var server = new MockApnsServerBuilder()
            .setServerCredentials(new File("tls.pem"), new File("tls.key"), null)
            .setUseAlpn(true)
            .setHandlerFactory(session -> {
                var validator = validators.buildHandler(session);
                return (headers, payload) -> handle(validator, headers, payload);
            })
            .build();
        System.out.println(server.start(0).get());
        System.in.read();
        System.exit(0);
    }

    static void handle(PushNotificationHandler validator, Http2Headers headers, ByteBuf payload)
        throws RejectedNotificationException {
        var request = new HashMap<String, Object>();
        headers.forEach(header -> request.put(header.getKey().toString(), header.getValue().toString()));
        var token = headers.path().toString().replace("/3/device/", "");
        request.put("token", token);
        request.put("payload", payload.toString(StandardCharsets.UTF_8));
        if (token.startsWith("410")) expired.putIfAbsent(token, Instant.now());
        try {
            headers.set("authorization", withDerSignature(headers.get("authorization").toString()));
            validator.handlePushNotification(headers, payload);
            if (seen.add(token)) {
                if (token.startsWith("429")) throw new RejectedNotificationException(RejectionReason.TOO_MANY_REQUESTS);
                if (token.startsWith("503")) throw new RejectedNotificationException(RejectionReason.SERVICE_UNAVAILABLE);
            }
            request.put("accepted", true);
        } finally {
            System.out.println(JsonSerializer.writeJsonTextAsString(request));
        }
    }

    /** Pushy verifies only DER signatures, whereas RFC 7518 section 3.4 requires the two numbers side by side. */
    static String withDerSignature(String jwt) {
        int start = jwt.lastIndexOf('.') + 1;
        var plain = Base64.getUrlDecoder().decode(jwt.substring(start));
        var r = new BigInteger(1, plain, 0, 32).toByteArray();
        var s = new BigInteger(1, plain, 32, 32).toByteArray();
        var der = new ByteArrayOutputStream();
        der.writeBytes(new byte[] {0x30, (byte) (4 + r.length + s.length)});
        for (var number : List.of(r, s)) {
            der.writeBytes(new byte[] {2, (byte) number.length});
            der.writeBytes(number);
        }
        return jwt.substring(0, start) + Base64.getUrlEncoder().withoutPadding().encodeToString(der.toByteArray());
    }
}
