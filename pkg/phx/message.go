package phx

import "unicode/utf8"

// list consumes a whole message of [V2]: its first four elements and its payload.
func (s *scanner) list() (head [4]token, payload []byte, ok bool) {
	if s.next() != '[' {
		return head, nil, false
	}

	const last = len(head) // the payload
	for i := 0; ; i++ {
		s.pos++ // the bracket or a comma
		t, ok := s.term()
		if !ok {
			return head, nil, false
		}
		switch {
		case i < last:
			head[i] = t
		case i == last:
			payload = t.raw
		}

		c := s.next()
		if c == ']' && i >= last {
			break
		}
		if c != ',' {
			return head, nil, false
		}
	}

	s.pos++
	return head, payload, s.start() == len(s.data)
}

// object consumes a whole message of [V1]. Only join_ref may be missing. If a key occurs
// twice, the first one counts. Unknown keys are ignored.
func (s *scanner) object() (head [4]token, payload []byte, ok bool) {
	const joinRef, ref = 0, 1
	const topic, event = 2, 3
	if s.next() != '{' {
		return head, nil, false
	}

	for {
		s.pos++ // the brace or a comma
		name, ok := s.name()
		if !ok {
			return head, nil, false
		}
		t, ok := s.term()
		if !ok {
			return head, nil, false
		}

		switch string(name) {
		case "join_ref":
			setOnce(&head[joinRef], t)
		case "ref":
			setOnce(&head[ref], t)
		case "topic":
			setOnce(&head[topic], t)
		case "event":
			setOnce(&head[event], t)
		case "payload":
			if payload == nil {
				payload = t.raw
			}
		}

		c := s.next()
		if c == '}' {
			break
		}
		if c != ',' {
			return head, nil, false
		}
	}

	s.pos++
	setOnce(&head[joinRef], token{raw: []byte(Null)})
	complete := head[ref].raw != nil && head[topic].raw != nil && head[event].raw != nil && payload != nil
	return head, payload, complete && s.start() == len(s.data)
}

// setOnce sets t if it is not set yet.
func setOnce(t *token, to token) {
	if t.raw == nil {
		*t = to
	}
}

// term consumes a value, which is never empty.
func (s *scanner) term() (token, bool) {
	start := s.start()
	if !s.value() {
		return token{}, false
	}

	t := token{raw: s.data[start:s.pos]}
	if t.raw[0] == '"' && s.escapes {
		t.form = escaped
	}
	return t, true
}

// name consumes the key of a member and the following colon.
func (s *scanner) name() ([]byte, bool) {
	if s.next() != '"' {
		return nil, false
	}
	start := s.pos + 1
	if !s.str() {
		return nil, false
	}

	name := s.data[start : s.pos-1]
	if s.escapes {
		name, _ = unquote(nil, name) // str has checked it
	}

	if s.next() != ':' {
		return nil, false
	}
	s.pos++
	return name, true
}

// Valid reports whether data is one JSON term that a client may send as a payload. Use
// [WellFormed] for the JSON of backends and tokens.
func Valid(data []byte) bool {
	s := scanner{data: data}
	return s.value() && s.start() == len(data)
}

// WellFormed reports whether data is one JSON term in UTF-8, which clients can receive. Unlike
// [Valid], it accepts all that JSON libraries write: half a surrogate pair, numbers of any
// size, and [MaxBackendDepth] levels.
func WellFormed(data []byte) bool {
	s := scanner{data: data, tolerant: true}
	return s.value() && s.start() == len(data) && utf8.Valid(data)
}
