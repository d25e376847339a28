// Package sockets holds as many real sockets on one edge as the manual plans with. That needs more open files than most
// machines allow, so `.ci/bench sockets` runs its test in a guest of QEMU. The memory and the counts are those of a
// real machine, but the times are not.
package sockets
