CREATE TABLE members (room text, user_id text, PRIMARY KEY (room, user_id));
CREATE TABLE messages (id bigserial PRIMARY KEY, room text NOT NULL, author text NOT NULL, key text NOT NULL,
  text text NOT NULL, version int NOT NULL DEFAULT 1, UNIQUE (room, author, key));
CREATE TABLE waves (recipient text, sender text);
CREATE TABLE bans (user_id text);
INSERT INTO members VALUES ('lobby', 'ada'), ('lobby', 'bob');

-- Pages refetch the live query of the members after each change.
CREATE TRIGGER live AFTER INSERT OR UPDATE OR DELETE ON members
FOR EACH ROW EXECUTE FUNCTION skein.changed('room:{room}');
