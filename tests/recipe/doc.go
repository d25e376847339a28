// Package recipe tests examples/phoenix without Phoenix. It replays the calls that were recorded
// between Skein and a real application, and runs the modules of skein.ex that need only Elixir.
package recipe
