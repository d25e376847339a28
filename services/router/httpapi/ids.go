package httpapi

import (
	"bytes"
	"encoding/json"
)

// quoteIDs turns whole numbers into strings in the fields of a request that often contain an id
// of a database. Tokens and handlers can name a user by a number, too.
func quoteIDs(text json.RawMessage) json.RawMessage {
	request, _ := parse[map[string]json.RawMessage](text)
	changed := false
	for name, value := range request {
		switch name {
		case "user", "exclude_user", "excludeUser", "idempotency_key", "idempotencyKey":
			request[name] = quoteNumber(value)
		case "keys":
			request[name] = convertItems(value, quoteNumber)
		case messagesField:
			request[name] = convertItems(value, quoteIDs)
		}
		changed = changed || !bytes.Equal(request[name], value)
	}
	if !changed {
		return text
	}
	return marshal(request)
}

func quoteNumber(value json.RawMessage) json.RawMessage {
	if len(bytes.Trim(value, "-0123456789")) > 0 {
		return value
	}
	return marshal(string(value))
}

func convertItems(list json.RawMessage, convert func(json.RawMessage) json.RawMessage) json.RawMessage {
	items, ok := parse[[]json.RawMessage](list)
	if !ok {
		return list
	}
	for i, item := range items {
		items[i] = convert(item)
	}
	return marshal(items)
}
