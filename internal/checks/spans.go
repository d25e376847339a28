package checks

// SpansLostMeaning is the meaning of lost spans, which a process reports for itself, and a router for an outbox reader.
const SpansLostMeaning = "Traces are missing or incomplete. Messages and clients are not affected."

// SpanQueue is the subject of [TelemetryIncomplete] if spans are dropped before their export.
const SpanQueue = "queue of spans"
