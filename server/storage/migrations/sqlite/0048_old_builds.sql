-- Version 0.3 closed a report without deleting its copies.
DELETE FROM reported_message WHERE report IN (SELECT id FROM abuse_report WHERE closed_at IS NOT NULL);

-- Versions up to 0.6.0 closed a report from another server without deleting the messages that came with it.
UPDATE abuse_report SET evidence = '' WHERE closed_at IS NOT NULL AND evidence <> '';

INSERT INTO meta (key, value) VALUES ('schema/48/usable_from', CAST('47' AS BLOB)) ON CONFLICT DO NOTHING;
