# The mounts of the recorded application, and those of Phoenix's own tests.
mounts:
  - {path: /socket, connect: handler, check_origin: ["off"]}
  - {path: /small, connect: handler, check_origin: ["off"], idle_timeout: 2s, max_frame_size: 1KiB}
  - {path: /own, connect: handler}
  - {path: /origin, connect: handler, check_origin: ["https://example.com", "//other.com:888", "//*.wild.org"]}
  - {path: /connorigin, connect: handler, check_origin: [conn]}
  - {path: /asked, connect: handler, check_origin: [handler]}
  - {path: /compress, connect: handler, compress: true}
  - {path: /subproto, connect: handler, subprotocols: [sip, mqtt]}
  - {path: /authtoken, connect: handler}
  - {path: /ws, connect: handler, check_origin: [//example.com]}
  - {path: /ws/admin, connect: handler}
  - {path: /ws/many, connect: handler}
  - {path: /ws/limited, connect: handler, max_joins: 1}
  - {path: /ws/quiet, connect: handler, idle_timeout: 1s}
  - {path: /ws/connect_info, connect: handler}
  # A session ends after 1.5 windows without a poll, which a busy machine can exceed.
  # So only the cases that wait for the end of a window use these two.
  - {path: /brief, connect: handler, check_origin: ["off"], longpoll_window: 1s}
  - {path: /ws/brief, connect: handler, check_origin: [//example.com], longpoll_window: 1s}
