-- Each search by name reads all new names that are not merged into the index yet: by default up to 4 MB, and a large
-- table is seldom vacuumed (https://www.postgresql.org/docs/current/gin.html#GIN-FAST-UPDATE). Kilobytes, the least.
-- only: postgres
ALTER INDEX IF EXISTS document_filename SET (gin_pending_list_limit = 64);
