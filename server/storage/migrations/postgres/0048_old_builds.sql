-- first: LOCK TABLE meta IN ACCESS EXCLUSIVE MODE;

-- Drops the triggers of migrations 32, 34 and 45, which refused builds before 0.4.0 by a setting that each connection had to make.
DROP FUNCTION refuse_older_version, archive_refuse_older_version CASCADE;

-- Version 0.3 closed a report without deleting its copies.
DELETE FROM reported_message WHERE report IN (SELECT id FROM abuse_report WHERE closed_at IS NOT NULL);

-- Versions up to 0.6.0 closed a report from another server without deleting the messages that came with it.
UPDATE abuse_report SET evidence = '' WHERE closed_at IS NOT NULL AND evidence <> '';

INSERT INTO meta (key, value) VALUES ('schema/48/usable_from', '47') ON CONFLICT DO NOTHING;
