# Runs migration.sql after Rails has filled in each of its three kinds of placeholders.

require "active_record"

base = ActiveRecord::Base
base.establish_connection(ENV.fetch("DATABASE_URL"))

sql = File.read("migration.sql")
sql = base.sanitize_sql_array(["#{sql} SELECT ?;", 1])
sql = base.sanitize_sql_array(["#{sql} SELECT %s;", 1])
sql = base.sanitize_sql_array(["#{sql} SELECT :name;", { name: 1 }])
base.connection.execute(sql)
