# Creates the outbox and the triggers. Each argument of skein.changed is a topic, with columns in braces.
class Live < ActiveRecord::Migration[6.1]
  def up
    path = select_value("SHOW search_path")
    execute "CREATE SCHEMA IF NOT EXISTS skein; SET LOCAL search_path = skein"
    execute Rails.root.join("outbox.sql").read
    execute "SET LOCAL search_path = #{path}"
    live :tasks, "'project:{project_id}', 'user:{assignee_id}'"
    live :members, "'project:{project_id}', 'user:{user_id}'"
    live :projects, "'project:{id}'"
    # A login can update its user, and only a new name concerns the pages.
    live :users, "'users'", "UPDATE OF name"
  end

  def down
    %w[tasks members projects users].each { |table| execute "DROP TRIGGER live ON #{table}" }
  end

  def live(table, topics, events = "INSERT OR UPDATE OR DELETE")
    execute "CREATE TRIGGER live AFTER #{events} ON #{table}
      FOR EACH ROW EXECUTE FUNCTION skein.changed(#{topics})"
  end
end
