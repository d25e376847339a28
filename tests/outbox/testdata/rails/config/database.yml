development: &server
  adapter: postgresql
  host: <%= ENV["SERVER"].split(":").first %>
  port: <%= ENV["SERVER"].split(":").last %>
  username: <%= ENV.fetch("ROLE", "postgres") %>
  database: postgres
test:
  <<: *server
  database: test
