// Package historystore tells a router what its history store can do, how healthy it is, and who else writes to it.
package historystore
