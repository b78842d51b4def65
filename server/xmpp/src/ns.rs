//! XML namespaces, each with its specification. One that only a single extension uses may be declared there instead.

macro_rules! namespaces {
    ($($(#[$doc:meta])* $name:ident = $value:literal;)*) => {
        $($(#[$doc])* pub const $name: &str = $value;)*
    };
}

namespaces! {
    /// RFC 6120 §4.8.1
    STREAM = "http://etherx.jabber.org/streams";
    /// RFC 6120 §4.8.2: content of client streams; implied in every [`crate::Stanza`]
    CLIENT = "jabber:client";
    /// RFC 6120 §4.8.2: content of server streams
    SERVER = "jabber:server";
    /// XEP-0114: content of streams that components open
    COMPONENT_ACCEPT = "jabber:component:accept";
    /// XEP-0114: content of streams that are opened to components
    COMPONENT_CONNECT = "jabber:component:connect";
    /// XEP-0355
    DELEGATION = "urn:xmpp:delegation:2";
    /// XEP-0356
    PRIVILEGE = "urn:xmpp:privilege:2";
    /// RFC 6120 §4.9.2
    STREAM_ERRORS = "urn:ietf:params:xml:ns:xmpp-streams";
    /// RFC 6120 §8.3.2
    STANZA_ERRORS = "urn:ietf:params:xml:ns:xmpp-stanzas";
    /// RFC 6120 §5.4.1
    TLS = "urn:ietf:params:xml:ns:xmpp-tls";
    /// RFC 6120 §6.4.1
    SASL = "urn:ietf:params:xml:ns:xmpp-sasl";
    /// RFC 6120 §7.4
    BIND = "urn:ietf:params:xml:ns:xmpp-bind";
    /// RFC 3921 §3
    SESSION = "urn:ietf:params:xml:ns:xmpp-session";
    /// RFC 6121 §2.1.1
    ROSTER = "jabber:iq:roster";
    /// XEP-0055 §7.1
    SEARCH = "jabber:iq:search";
    /// RFC 6121 §2.6.1
    ROSTER_VERSIONING = "urn:xmpp:features:rosterver";
    /// RFC 6121 §3.4.1
    PRE_APPROVAL = "urn:xmpp:features:pre-approval";
    /// XEP-0124 §6
    HTTP_BIND = "http://jabber.org/protocol/httpbind";
    /// XEP-0206 §3
    XBOSH = "urn:xmpp:xbosh";
    /// RFC 7395 §3.3
    FRAMING = "urn:ietf:params:xml:ns:xmpp-framing";
    /// Namespaces in XML 1.0 §3
    XML = "http://www.w3.org/XML/1998/namespace";
    /// Namespaces in XML 1.0 §3
    XMLNS = "http://www.w3.org/2000/xmlns/";

    /// XEP-0004
    DATA_FORMS = "jabber:x:data";
    /// XEP-0012
    LAST = "jabber:iq:last";
    /// XEP-0027
    OPENPGP_OLD = "jabber:x:encrypted";
    /// XEP-0030
    DISCO_INFO = "http://jabber.org/protocol/disco#info";
    /// XEP-0030
    DISCO_ITEMS = "http://jabber.org/protocol/disco#items";
    /// XEP-0033
    ADDRESS = "http://jabber.org/protocol/address";
    /// XEP-0045
    MUC = "http://jabber.org/protocol/muc";
    /// XEP-0045
    MUC_USER = "http://jabber.org/protocol/muc#user";
    /// XEP-0045
    MUC_ADMIN = "http://jabber.org/protocol/muc#admin";
    /// XEP-0045
    MUC_OWNER = "http://jabber.org/protocol/muc#owner";
    /// XEP-0045 §7.4
    MUC_STABLE_ID = "http://jabber.org/protocol/muc#stable_id";
    /// XEP-0045 §16.5.1
    MUC_REGISTER = "http://jabber.org/protocol/muc#register";
    /// XEP-0045 §16.5.2
    MUC_REQUEST = "http://jabber.org/protocol/muc#request";
    /// XEP-0045 §16.5.3
    MUC_ROOM_CONFIG = "http://jabber.org/protocol/muc#roomconfig";
    /// XEP-0045 §16.5.4
    MUC_ROOM_INFO = "http://jabber.org/protocol/muc#roominfo";
    /// XEP-0045 §18.1.1
    MUC_TRAFFIC = "http://jabber.org/protocol/muc#traffic";
    /// MUC/Sub, an extension of ejabberd.
    MUC_SUB = "urn:xmpp:mucsub:0";
    /// Eider's own additions to MUC/Sub
    EIDER_MUC_SUB = "urn:eider:mucsub:0";
    /// XEP-0048
    BOOKMARKS_OLD = "storage:bookmarks";
    /// XEP-0016
    PRIVACY = "jabber:iq:privacy";
    /// XEP-0186
    INVISIBLE = "urn:xmpp:invisible:1";
    /// XEP-0186, earlier versions
    INVISIBLE_0 = "urn:xmpp:invisible:0";
    /// XEP-0186, earlier versions
    VISIBLE_0 = "urn:xmpp:visible:0";
    /// XEP-0049
    PRIVATE = "jabber:iq:private";
    /// XEP-0050
    COMMANDS = "http://jabber.org/protocol/commands";
    /// XEP-0054
    VCARD = "vcard-temp";
    /// XEP-0059
    RSM = "http://jabber.org/protocol/rsm";
    /// XEP-0060
    PUBSUB = "http://jabber.org/protocol/pubsub";
    /// XEP-0060
    PUBSUB_ERRORS = "http://jabber.org/protocol/pubsub#errors";
    /// XEP-0060
    PUBSUB_EVENT = "http://jabber.org/protocol/pubsub#event";
    /// XEP-0060
    PUBSUB_OWNER = "http://jabber.org/protocol/pubsub#owner";
    /// XEP-0060
    PUBSUB_NODE_CONFIG = "http://jabber.org/protocol/pubsub#node_config";
    /// XEP-0060
    PUBSUB_META_DATA = "http://jabber.org/protocol/pubsub#meta-data";
    /// XEP-0060 §7.1.5
    PUBSUB_PUBLISH_OPTIONS = "http://jabber.org/protocol/pubsub#publish-options";
    /// XEP-0060
    PUBSUB_SUBSCRIBE_OPTIONS = "http://jabber.org/protocol/pubsub#subscribe_options";
    /// XEP-0060
    PUBSUB_SUBSCRIBE_AUTHORIZATION = "http://jabber.org/protocol/pubsub#subscribe_authorization";
    /// XEP-0066
    OOB = "jabber:x:oob";
    /// XEP-0065
    BYTESTREAMS = "http://jabber.org/protocol/bytestreams";
    /// XEP-0077
    REGISTER = "jabber:iq:register";
    /// XEP-0077 §10.1
    REGISTER_FEATURE = "http://jabber.org/features/iq-register";
    /// XEP-0078, never offered
    AUTH_OLD = "jabber:iq:auth";
    /// XEP-0079
    AMP = "http://jabber.org/protocol/amp";
    /// XEP-0079 §6.1
    AMP_ERRORS = "http://jabber.org/protocol/amp#errors";
    /// XEP-0084
    AVATAR_DATA = "urn:xmpp:avatar:data";
    /// XEP-0084
    AVATAR_METADATA = "urn:xmpp:avatar:metadata";
    /// XEP-0085
    CHAT_STATES = "http://jabber.org/protocol/chatstates";
    /// XEP-0092
    VERSION = "jabber:iq:version";
    /// XEP-0114
    COMPONENT = "jabber:component:accept";
    /// XEP-0115
    CAPS = "http://jabber.org/protocol/caps";
    /// XEP-0115 §6.4
    CAPS_OPTIMIZE = "http://jabber.org/protocol/caps#optimize";
    /// XEP-0122
    DATA_VALIDATE = "http://jabber.org/protocol/xdata-validate";
    /// XEP-0128, XEP-0157
    SERVER_INFO = "http://jabber.org/network/serverinfo";
    /// XEP-0133
    ADMIN = "http://jabber.org/protocol/admin";
    /// XEP-0153
    VCARD_UPDATE = "vcard-temp:x:update";
    /// XEP-0160
    OFFLINE = "msgoffline";
    /// XEP-0172
    NICK = "http://jabber.org/protocol/nick";
    /// XEP-0184
    RECEIPTS = "urn:xmpp:receipts";
    /// XEP-0191
    BLOCKING = "urn:xmpp:blocking";
    /// XEP-0191 §3.5
    BLOCKING_ERRORS = "urn:xmpp:blocking:errors";
    /// XEP-0221
    MEDIA = "urn:xmpp:media-element";
    /// XEP-0231
    BOB = "urn:xmpp:bob";
    /// XEP-0377
    REPORTING = "urn:xmpp:reporting:1";
    /// The reported address in a forwarded report
    JID = "urn:xmpp:jid:0";
    /// XEP-0198
    SM = "urn:xmpp:sm:3";
    /// XEP-0199
    PING = "urn:xmpp:ping";
    /// XEP-0202
    TIME = "urn:xmpp:time";
    /// XEP-0203
    DELAY = "urn:xmpp:delay";
    /// XEP-0215
    EXTERNAL_SERVICES = "urn:xmpp:extdisco:2";
    /// XEP-0091, only to recognise it
    DELAY_OLD = "jabber:x:delay";
    /// XEP-0220
    DIALBACK = "jabber:server:dialback";
    /// XEP-0220 §2.4.2
    DIALBACK_FEATURE = "urn:xmpp:features:dialback";
    /// XEP-0224
    ATTENTION = "urn:xmpp:attention:0";
    /// XEP-0227 §4
    PIE = "urn:xmpp:pie:0";
    /// XEP-0227 §4.3
    PIE_SCRAM = "urn:xmpp:pie:0#scram";
    /// XEP-0227 §4.11
    PIE_MAM = "urn:xmpp:pie:0#mam";
    /// XEP-0227 §5
    XINCLUDE = "http://www.w3.org/2001/XInclude";
    /// XEP-0232 §3
    SOFTWARE_INFO = "urn:xmpp:dataforms:softwareinfo";
    /// XEP-0234, XEP-0300
    HASHES = "urn:xmpp:hashes:2";
    /// XEP-0249
    CONFERENCE = "jabber:x:conference";
    /// XEP-0280
    CARBONS = "urn:xmpp:carbons:2";
    /// XEP-0280 §6.1
    CARBONS_RULES = "urn:xmpp:carbons:rules:0";
    /// XEP-0288 §2.2: the request for a bidirectional stream
    BIDI = "urn:xmpp:bidi";
    /// XEP-0288 §2.1: the stream feature
    BIDI_FEATURE = "urn:xmpp:features:bidi";
    /// XEP-0297
    FORWARD = "urn:xmpp:forward:0";
    /// XEP-0308
    CORRECTION = "urn:xmpp:message-correct:0";
    /// XEP-0313
    MAM = "urn:xmpp:mam:2";
    /// XEP-0313 §4.1.3
    MAM_EXTENDED = "urn:xmpp:mam:2#extended";
    /// XEP-0317
    HATS = "urn:xmpp:hats:0";
    /// XEP-0317 §3.8
    HATS_COMMANDS = "urn:xmpp:hats:commands";
    /// XEP-0333
    MARKERS = "urn:xmpp:chat-markers:0";
    /// XEP-0334
    HINTS = "urn:xmpp:hints";
    /// XEP-0352
    CSI = "urn:xmpp:csi:0";
    /// XEP-0353
    JINGLE_MESSAGE = "urn:xmpp:jingle-message:0";
    /// XEP-0357
    PUSH = "urn:xmpp:push:0";
    /// XEP-0357
    PUSH_SUMMARY = "urn:xmpp:push:summary";
    /// XEP-0359
    STANZA_ID = "urn:xmpp:sid:0";
    /// XEP-0363
    UPLOAD = "urn:xmpp:http:upload:0";
    /// XEP-0363 §5
    UPLOAD_PURPOSE = "urn:xmpp:http:upload:purpose:0";
    /// XEP-0363 §5.1
    UPLOAD_MESSAGE = "urn:xmpp:http:upload:purpose:0#message";
    /// XEP-0363 §5.2
    UPLOAD_PROFILE = "urn:xmpp:http:upload:purpose:0#profile";
    /// XEP-0363 §5.3
    UPLOAD_EPHEMERAL = "urn:xmpp:http:upload:purpose:0#ephemeral";
    /// XEP-0363 §5.4
    UPLOAD_PERMANENT = "urn:xmpp:http:upload:purpose:0#permanent";
    /// XEP-0372
    REFERENCE = "urn:xmpp:reference:0";
    /// XEP-0373
    OPENPGP = "urn:xmpp:openpgp:0";
    /// XEP-0380
    EME = "urn:xmpp:eme:0";
    /// XEP-0384 before 0.4
    OMEMO_OLD = "eu.siacs.conversations.axolotl";
    /// XEP-0384 before 0.4
    OMEMO_OLD_DEVICES = "eu.siacs.conversations.axolotl.devicelist";
    /// XEP-0384 0.4 to 0.7
    OMEMO_1 = "urn:xmpp:omemo:1";
    /// XEP-0384
    OMEMO = "urn:xmpp:omemo:2";
    /// XEP-0388
    SASL2 = "urn:xmpp:sasl:2";
    /// XEP-0386
    BIND2 = "urn:xmpp:bind:0";
    /// XEP-0390
    CAPS2 = "urn:xmpp:caps";
    /// XEP-0398
    PEP_VCARD_CONVERSION = "urn:xmpp:pep-vcard-conversion:0";
    /// XEP-0402
    BOOKMARKS = "urn:xmpp:bookmarks:1";
    /// XEP-0402 §4.3
    BOOKMARKS_COMPAT = "urn:xmpp:bookmarks:1#compat";
    /// XEP-0402
    BOOKMARKS_COMPAT_PEP = "urn:xmpp:bookmarks:1#compat-pep";
    /// XEP-0421
    OCCUPANT_ID = "urn:xmpp:occupant-id:0";
    /// XEP-0410 §3.3
    MUC_SELF_PING = "http://jabber.org/protocol/muc#self-ping-optimization";
    /// XEP-0379
    PREAUTH = "urn:xmpp:pars:0";
    /// XEP-0401: the stream feature that XEP-0445 has replaced, which some clients still look for
    INVITE = "urn:xmpp:invite";
    /// XEP-0422
    FASTENING = "urn:xmpp:fasten:0";
    /// XEP-0424
    RETRACTION = "urn:xmpp:message-retract:1";
    /// XEP-0424 §4
    RETRACTION_TOMBSTONE = "urn:xmpp:message-retract:1#tombstone";
    /// XEP-0425
    MODERATION = "urn:xmpp:message-moderate:1";
    /// XEP-0425 version 0.2
    MODERATION_0 = "urn:xmpp:message-moderate:0";
    /// XEP-0424 version 0.3
    RETRACTION_0 = "urn:xmpp:message-retract:0";
    /// XEP-0428
    FALLBACK = "urn:xmpp:fallback:0";
    /// XEP-0430
    INBOX = "urn:xmpp:inbox:1";
    /// XEP-0431
    FULLTEXT = "urn:xmpp:fulltext:0";
    /// XEP-0433
    CHANNEL_SEARCH = "urn:xmpp:channel-search:0:search";
    /// XEP-0433
    CHANNEL_SEARCH_PARAMS = "urn:xmpp:channel-search:0:search-params";
    /// XEP-0433
    CHANNEL_SEARCH_ERRORS = "urn:xmpp:channel-search:0:error";
    /// XEP-0440
    SASL_CHANNEL_BINDING = "urn:xmpp:sasl-cb:0";
    /// XEP-0441
    MAM_PREFERENCES = "urn:xmpp:mam:2";
    /// XEP-0444
    REACTIONS = "urn:xmpp:reactions:0";
    /// XEP-0445
    REGISTER_TOKEN = "urn:xmpp:ibr-token:0";
    /// XEP-0447
    FILE_SHARING = "urn:xmpp:sfs:0";
    /// XEP-0367, with which XEP-0447 adds a file's URL to its announcement
    ATTACHING = "urn:xmpp:message-attaching:1";
    /// XEP-0452
    MENTIONS = "urn:xmpp:mmn:0";
    /// XEP-0474
    SSDP = "urn:xmpp:ssdp:0";
    /// XEP-0478
    STREAM_LIMITS = "urn:xmpp:stream-limits:0";
    /// XEP-0480
    SCRAM_UPGRADE = "urn:xmpp:scram-upgrade:0";
    /// XEP-0480
    SASL_UPGRADE = "urn:xmpp:sasl:upgrade:0";
    /// XEP-0494
    CLIENT_ACCESS = "urn:xmpp:cam:0";
    /// XEP-0482
    CALL_INVITES = "urn:xmpp:call-invites:0";
    /// XEP-0484
    FAST = "urn:xmpp:fast:0";
    /// XEP-0335
    JSON = "urn:xmpp:json:0";
    /// XEP-0385
    MEDIA_SHARING = "urn:xmpp:sims:1";
    /// XEP-0234
    JINGLE_FILE = "urn:xmpp:jingle:apps:file-transfer:5";
    /// XEP-0469
    PINNING = "urn:xmpp:bookmarks-pinning:0";
    /// XEP-0490
    DISPLAYED = "urn:xmpp:mds:displayed:0";
    /// XEP-0492
    NOTIFICATION_SETTINGS = "urn:xmpp:notification-settings:1";
    /// XEP-0492 before version 0.2
    NOTIFICATION_SETTINGS_0 = "urn:xmpp:notification-settings:0";
    /// XEP-0461
    REPLY = "urn:xmpp:reply:0";
    /// XEP-0513
    EXPLICIT_MENTIONS = "urn:xmpp:mentions:0";
    /// Eider's own: what an export has beyond XEP-0227
    EIDER_EXPORT = "urn:eider:export:0";
    /// Eider's own: the copy of an event that a hook sends to a JID
    EIDER_HOOK = "urn:eider:hook:0";
    /// Tells a device that it was logged out on purpose.
    EIDER_LOGIN = "urn:eider:login:0";
    /// Eider's own: the sender's choice of whether a message notifies
    EIDER_NOTIFY = "urn:eider:notify:0";
    /// Eider's own: a client announces that it sends messages again
    EIDER_RESEND = "urn:eider:resend:0";
    /// Marks a retraction that is delivered only if it removes a message.
    EIDER_RETRACT = "urn:eider:retract:0";
    /// Eider's own: carbon copies of a session's own messages
    EIDER_CARBONS = "urn:eider:carbons:0";
    /// Eider's own: the names of several people in one request
    EIDER_NAMES = "urn:eider:names:0";
    /// Restricts the photo in a vCard to the people who know its owner.
    EIDER_PHOTO = "urn:eider:photo:0";
    /// Eider's own: a user deletes the file of a retracted message
    EIDER_UPLOAD = "urn:eider:upload:0";
    /// Eider's own: the text of an encrypted message in an abuse report
    EIDER_REPORT = "urn:eider:report:0";
    /// Eider's own: a room's message that somebody has joined or left
    EIDER_MEMBERSHIP = "urn:eider:membership:0";
    /// Eider's own: the notice that somebody has created an account with the user's invitation
    EIDER_INVITATION = "urn:eider:invitation:0";
    /// What Eider's client library adds to messages and bookmarks
    EIDER_CLIENT = "urn:eider:client:0";
    /// The user's state in a conversation
    EIDER_CONVERSATIONS = "urn:eider:conversations:0";
    /// Tigase's extension of XEP-0357
    TIGASE_ENCRYPT = "tigase:push:encrypt:0";
    /// Tigase's extension of XEP-0357
    TIGASE_ENCRYPT_AES = "tigase:push:encrypt:aes-128-gcm";
    /// Tigase's extension of XEP-0357
    TIGASE_GROUPCHAT = "tigase:push:filter:groupchat:0";
    /// Tigase's extension of XEP-0357
    TIGASE_JINGLE = "tigase:push:jingle:0";
    /// Tigase's extension of XEP-0357
    TIGASE_MUTED = "tigase:push:filter:muted:0";
    /// Tigase's extension of XEP-0357
    TIGASE_PRIORITY = "tigase:push:priority:0";
}
