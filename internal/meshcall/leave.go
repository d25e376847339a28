package meshcall

import "time"

// LeaveWait is how long a leave call may wait at a router before the timeout of its namespace begins.
const LeaveWait = 30 * time.Second
