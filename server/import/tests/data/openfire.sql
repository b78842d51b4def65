-- A small Openfire database, with the columns that matter to the import.
INSERT INTO ofProperty (name, propValue) VALUES ('xmpp.domain', 'example.org'), ('passwordKey', 'Xy3kP0aLm9QrT2w');
INSERT INTO ofUser (username, plainPassword, encryptedPassword, creationDate, modificationDate) VALUES
  ('juliet', NULL, 'b4cb6382063af0cbf526ede70846702f246ee88869009d59c94e196a3bfaec2a640e1ed6c5fda276566ef08dd461a2ba', '001600000000000', '0'),
  ('romeo', NULL, NULL, '0', '0'),
  ('tybalt', 'rapier', NULL, '0', '0'),
  ('nurse', 'ladybird', NULL, '0', '0');
INSERT INTO ofUserScram (username, mechanism, storedKey, serverKey, salt, iterations) VALUES
  ('romeo', 'SCRAM-SHA-1', '6dlGYMOdZcOPutkcNY8U2g7vK9Y=', 'D+CSWLOshSulAsxiupA+qs2/fTE=', 'QSXCR+Q6sek8bf92', 4096);
INSERT INTO ofUserFlag (username, name, startTime, endTime) VALUES
  ('tybalt', 'lockout', NULL, NULL),
  ('nurse', 'lockout', '001500000000000', '001500000060000');
INSERT INTO ofRoster (rosterID, username, jid, sub, ask, recv, nick) VALUES
  (1, 'juliet', 'romeo@example.org', 3, -1, -1, 'Romeo'),
  (2, 'juliet', 'paris@example.net', 0, -1, 1, NULL),
  (3, 'juliet', 'friar@example.net', 0, 0, -1, NULL),
  (4, 'romeo', 'juliet@example.org', 3, -1, -1, NULL);
INSERT INTO ofRosterGroups (rosterID, rank, groupName) VALUES (1, 0, 'Verona'), (1, 1, 'Cœur');
INSERT INTO ofGroup (groupName) VALUES ('capulets');
INSERT INTO ofGroupProp (groupName, name, propValue) VALUES
  ('capulets', 'sharedRoster.showInRoster', 'onlyGroup'),
  ('capulets', 'sharedRoster.displayName', 'Capulets');
INSERT INTO ofGroupUser (groupName, username, administrator) VALUES ('capulets', 'juliet', 0), ('capulets', 'tybalt', 0);
INSERT INTO ofVCard (username, vcard) VALUES ('juliet', '<vCard xmlns="vcard-temp"><FN>Juliet Capulet</FN></vCard>');
INSERT INTO ofPresence (username, offlinePresence, offlineDate) VALUES
  ('juliet', '<presence type="unavailable"><status>Asleep</status></presence>', '001700000009000');
INSERT INTO ofPrivacyList (username, name, isDefault, list) VALUES
  ('juliet', 'blocklist', 1, '<list xmlns="jabber:iq:privacy" name="blocklist"><item type="jid" value="spam@example.net" action="deny" order="0"/></list>');
INSERT INTO ofOffline (username, messageID, creationDate, messageSize, stanza) VALUES
  ('juliet', 1, '001700000001000', 1, '<message xmlns="" from="romeo@example.org/orchard" to="juliet@example.org" type="chat"><body>It''s the east 🌅</body><stanza-id xmlns="urn:xmpp:sid:0" id="s-1" by="juliet@example.org"/></message>');
INSERT INTO ofMessageArchive (messageID, conversationID, fromJID, fromJIDResource, toJID, toJIDResource, sentDate, stanza, body, isPMforJID) VALUES
  (11, 1, 'romeo@example.org', 'orchard', 'juliet@example.org', NULL, 1700000001000, '<message from="romeo@example.org/orchard" to="juliet@example.org" type="chat"><body>It''s the east 🌅</body><stanza-id xmlns="urn:xmpp:sid:0" id="s-1" by="juliet@example.org"/></message>', 'It''s the east 🌅', NULL),
  (12, 2, 'juliet@example.org', 'balcony', 'ball@conference.example.org', 'Jules', 1700000002000, '', 'Only in the plugin', NULL),
  (13, 2, 'juliet@example.org', 'balcony', 'ball@conference.example.org', 'Jules', 1700000004010, '', 'In both', NULL),
  (14, 2, 'juliet@example.org', 'balcony', 'ball@conference.example.org', 'Jules', 1700000005000, '', 'A whisper', 'romeo@example.org');
INSERT INTO ofMucService (serviceID, subdomain, isHidden) VALUES (1, 'conference', 0);
INSERT INTO ofMucRoom (serviceID, roomID, creationDate, modificationDate, name, naturalName, lockedDate, canChangeSubject, maxUsers, publicRoom, moderated, membersOnly, canInvite, roomPassword, canDiscoverJID, logEnabled, retireOnDeletion, preserveHistOnDel, subject, rolesToBroadcast, useReservedNick, canChangeNick, canRegister, allowpm) VALUES
  (1, 7, '001600000000000', '001600000000000', 'ball', 'The ball', '000000000000000', 0, 30, 0, 0, 1, 0, 'mask', 0, 1, 0, 1, '<message type="groupchat" from="ball@conference.example.org/Jules"><subject>Tonight</subject></message>', 6, 0, 1, 1, 2);
INSERT INTO ofMucAffiliation (roomID, jid, affiliation) VALUES (7, 'juliet@example.org', 10), (7, 'mercutio@example.net', 40);
INSERT INTO ofMucMember (roomID, jid, nickname) VALUES
  (7, 'romeo@example.org', 'Pilgrim'),
  (7, 'cdgn0tbcclq76===@example.org/95b2a835dd8afa78fce2043d8dad72b3', NULL);
INSERT INTO ofMucConversationLog (roomID, messageID, sender, nickname, logTime, body, stanza) VALUES
  (7, 1, 'juliet@example.org/balcony', 'Jules', '001700000003990', 'In both', '<message type="groupchat" to="romeo@example.org/orchard" from="ball@conference.example.org/Jules"><body>In both</body><stanza-id xmlns="urn:xmpp:sid:0" id="s-2" by="ball@conference.example.org"/></message>');
INSERT INTO ofPubsubNode (serviceID, nodeID, leaf, creationDate, modificationDate, deliverPayloads, persistItems, maxItems, notifyConfigChanges, notifyDelete, notifyRetract, presenceBased, sendItemSubscribe, publisherModel, subscriptionEnabled, configSubscription, accessModel, creator) VALUES
  ('juliet@example.org', 'juliet@example.org', 0, '0', '0', 0, 0, 0, 1, 1, 1, 0, 0, 'publishers', 1, 0, 'presence', 'juliet@example.org'),
  ('juliet@example.org', 'storage:bookmarks', 1, '0', '0', 1, 1, 1, 1, 1, 1, 0, 1, 'publishers', 1, 0, 'whitelist', 'juliet@example.org'),
  ('juliet@example.org', 'eu.siacs.conversations.axolotl.devicelist', 1, '0', '0', 1, 0, -1, 1, 1, 1, 0, 1, 'publishers', 1, 0, 'open', 'juliet@example.org');
INSERT INTO ofPubsubItem (serviceID, nodeID, id, jid, creationDate, payload) VALUES
  ('juliet@example.org', 'storage:bookmarks', 'current', 'juliet@example.org', '001700000000000', '<storage xmlns="storage:bookmarks"><conference jid="ball@conference.example.org"/></storage>'),
  ('juliet@example.org', 'eu.siacs.conversations.axolotl.devicelist', 'current', 'juliet@example.org', '001700000000000', '<list xmlns="eu.siacs.conversations.axolotl"><device id="42"/></list>');
