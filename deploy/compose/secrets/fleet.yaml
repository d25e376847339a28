# The secrets of the demo's routers and presence instances. This key is public: use it only to try
# Skein on one machine. For your own application, "skein init" creates a project with new keys.
gossip_keys: [c2tlaW4tZXhhbXBsZS1rZXktbm90LXNlY3JldC0wMDE=]
