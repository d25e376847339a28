package phx

import "iter"

// Each returns the members of a JSON object in their order. It returns nothing for any
// other value, and stops where data is not valid JSON. Names are unescaped, and valid
// only until the next step. Values are parts of data.
func Each(data []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		s := scanner{data: data}
		if s.next() != '{' {
			return
		}
		for s.at(s.pos) == '{' || s.at(s.pos) == ',' {
			s.pos++
			name, ok := s.name()
			if !ok {
				return
			}
			value, ok := s.term()
			if !ok || !yield(name, value.raw) {
				return
			}
			s.start()
		}
	}
}

// Members returns the values of the named members of a JSON object, and nil for missing
// members. It reads the object only once. If a name occurs several times, the last member
// counts, as in Phoenix.
func Members(data []byte, names ...string) [][]byte {
	values := make([][]byte, len(names))
	for name, value := range Each(data) {
		for i := range names {
			if string(name) == names[i] {
				values[i] = value
			}
		}
	}
	return values
}

// WithMember returns a copy of a JSON object in which name occurs once, as the last member,
// so that every parser reads value. A nil value removes the member. The other values keep
// their bytes. Data that is no object counts as an empty object.
func WithMember(object []byte, name string, value []byte) []byte {
	b := append(make([]byte, 0, len(object)+len(name)+len(value)+len(`{"":,}`)), '{')
	add := func(name string, value []byte) {
		if len(b) > 1 {
			b = append(b, ',')
		}
		b = append(append(AppendText(b, name), ':'), value...)
	}
	for other, value := range Each(object) {
		if string(other) != name {
			add(string(other), value)
		}
	}
	if value != nil {
		add(name, value)
	}
	return append(b, '}')
}
