-- A malformed response was quoted in the error, and it may repeat the alert URL. The operator's tenant is ''.
UPDATE delivery SET last_error = 'The endpoint did not respond.'
WHERE tenant = '' AND target <> 'events' AND substr(last_error, 1, 29) = 'The endpoint did not respond:';

UPDATE endpoint SET last_error = 'The endpoint did not respond.'
WHERE tenant = '' AND substr(last_error, 1, 29) = 'The endpoint did not respond:';

-- `alert_urls.py` removes the URL's path from the audit log and from stored events.
