package conf

// Markdown returns the tables of all options of one program.
//
// Deprecated: Use [Reference.Markdown].
func Markdown(cfg Config) string { return new(Reference).Markdown("", cfg) }
