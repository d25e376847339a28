// Package validate collects the problems of a configuration, so that a user sees all of them at once.
package validate

import (
	"errors"
	"fmt"
)

// Problems is a list of errors. The zero value is empty.
type Problems struct {
	Prefix string // Prefix begins the text of each failed check.

	errs []error
}

// Check adds an error in the format of [fmt.Errorf] unless ok is true.
func (p *Problems) Check(ok bool, format string, args ...any) {
	if !ok {
		p.errs = append(p.errs, fmt.Errorf("%s%w", p.Prefix, fmt.Errorf(format, args...)))
	}
}

// Add adds the errors that are not nil.
func (p *Problems) Add(errs ...error) { p.errs = append(p.errs, errs...) }

// Err joins the errors. It returns nil if there are none.
func (p *Problems) Err() error { return errors.Join(p.errs...) }
