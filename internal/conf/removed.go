package conf

// removal explains a flag or a key that the last release accepts, and that no option has any more. It returns "" for
// any other name. Nothing is lost without them, so their variables get only the warning about an unknown one.
func removal(name string) string {
	switch snake(name) {
	case "strict", "filter_params":
		return "was removed, because it had no effect; delete it"
	case "handler_min_calls":
		return "was removed, because a handler now always gets up to handler_calls; delete it"
	}
	return ""
}
