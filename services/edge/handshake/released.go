package handshake

// OffersDeflate reports whether [AcceptDeflate] accepts an offer.
//
// Deprecated: Use [AcceptDeflate], because the response depends on the offer.
func OffersDeflate(lines []string) bool { return AcceptDeflate(lines) != "" }
