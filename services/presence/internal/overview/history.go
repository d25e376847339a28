package overview

import (
	"cmp"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Each measurement is kept in two resolutions.
const (
	seconds = 600 // number of values for one second each, which cover 10 minutes
	tens    = 360 // number of values for ten seconds each, which cover 60 minutes
	ratio   = 10  // number of values of the first kind that are combined into one of the second
)

// maxLines is the maximum number of lines: three for each of 1,000 edges, and those of the
// fleet. Further edges are not recorded.
const maxLines = 3_100

// lineName identifies the values of one measurement.
type lineName struct {
	kind   string // one of the constants below
	detail string // an edge, or a reason
}

const (
	lineConnections = "connections"
	lineP50         = "p50"
	lineP99         = "p99"
	linePublished   = "published"
	lineDelivered   = "delivered"
	lineOpened      = "opened"
	lineClosed      = "closed"
	lineRejected    = "rejected"
	lineSockets     = "rejected sockets"
)

// line contains the values of one measurement, as for one line of a chart. Both arrays are rings: the Unix time t has
// the index t%seconds in recent, and (t/ratio)%tens in hour. Missing values are NaN.
type line struct {
	recent [seconds]float32 // by second
	hour   [tens]float32    // by ten seconds
	last   int64            // time of the last value, in seconds
	group  string           // of the edge, in a line of connections
}

// history contains the last 60 minutes.
type history struct {
	now   int64 // in seconds; 0 before the first sample
	lines map[lineName]*line
}

// advance begins the second of a sample. Seconds without a sample have no values.
func (h *history) advance(at time.Time) {
	now := at.Unix()
	if h.lines == nil || now-h.now > tens*ratio { // nothing was recorded in the last hour
		h.now, h.lines = now, map[lineName]*line{}
	}

	sampled := h.now
	for ; h.now < now; h.now++ {
		for name, l := range h.lines {
			if h.now-l.last > tens*ratio {
				delete(h.lines, name)
				continue
			}
			if (h.now+1)%ratio == 0 {
				l.hour[(h.now/ratio)%tens] = l.combine(name.kind, h.now, sampled)
			}
			l.recent[(h.now+1)%seconds] = nan
		}
	}
}

var nan = float32(math.NaN()) //nolint:gochecknoglobals // a constant

// combine returns the value for the ten seconds that end with second last. sampled is the second of the latest sample.
func (l *line) combine(kind string, last, sampled int64) float32 {
	var known []float32
	for s := last - ratio + 1; s <= last; s++ {
		if v := l.recent[s%seconds]; v == v { // not NaN
			known = append(known, v)
		}
	}
	if len(known) == 0 {
		return nan
	}

	switch kind {
	case lineConnections:
		// All edges use the same second. Otherwise the clients of an edge that has left would count twice.
		return l.recent[sampled%seconds]
	case lineP99:
		return slices.Max(known)
	}

	var sum float32
	for _, v := range known {
		sum += v
	}
	return sum / float32(len(known))
}

// set stores a value for the current second.
func (h *history) set(name lineName, value float64) {
	l := h.line(name)
	if l != nil {
		l.recent[h.now%seconds], l.last = float32(value), h.now
	}
}

// line returns the values of a measurement; nil if there are too many.
func (h *history) line(name lineName) *line {
	l := h.lines[name]
	if l == nil && len(h.lines) < maxLines {
		l = &line{last: h.now}
		for i := range l.recent {
			l.recent[i] = nan
		}
		for i := range l.hour {
			l.hour[i] = nan
		}
		h.lines[name] = l
	}
	return l
}

// edges records the edges of a sample. An edge without a delivery has no delays.
func (h *history) edges(all []doctor.Edge) {
	for _, e := range all {
		if e.Report == nil {
			continue
		}

		h.set(lineName{lineConnections, e.ID}, float64(e.Report.GetConnections()))
		if l := h.lines[lineName{lineConnections, e.ID}]; l != nil {
			l.group = e.Report.GetGroup()
		}
		if a := e.Report.GetActivity(); a.GetDeliveryP99Ms() > 0 {
			h.set(lineName{lineP50, e.ID}, a.GetDeliveryP50Ms())
			h.set(lineName{lineP99, e.ID}, a.GetDeliveryP99Ms())
		}
	}
}

// routers records the publishes of a sample. It records nothing unless all routers report them,
// because a part of the sum would look like a drop in traffic.
func (h *history) routers(all []doctor.Member) {
	var sum float64
	for _, r := range all {
		if r.Activity == nil {
			return
		}
		sum += r.Activity.GetPublishRate()
	}

	if len(all) > 0 {
		h.set(lineName{linePublished, ""}, sum)
	}
}

// series returns the last 60 minutes and the last 10 minutes.
func (h *history) series() (hour, recent *fleetv1.Series) {
	lastTen := h.now/ratio - 1 // the last ten seconds that advance has combined
	hour = &fleetv1.Series{End: timestamppb.New(time.Unix(lastTen*ratio+ratio-1, 0)), IntervalMs: ratio * 1000}
	recent = &fleetv1.Series{End: timestamppb.New(time.Unix(h.now, 0)), IntervalMs: 1000}
	h.fill(hour, func(l *line) []float32 { return ordered(l.hour[:], lastTen) })
	h.fill(recent, func(l *line) []float32 { return ordered(l.recent[:], h.now) })
	return hour, recent
}

// latest returns the rates of the current second. Overviews contain the values of edges.
func (h *history) latest() *fleetv1.Series {
	s := &fleetv1.Series{}
	h.fill(s, func(l *line) []float32 { return []float32{l.recent[h.now%seconds]} })
	s.Edges = nil
	return s
}

// ordered returns the values of a ring, so that the value at position last is the last one.
func ordered(ring []float32, last int64) []float32 {
	next := int((last + 1) % int64(len(ring)))
	return slices.Concat(ring[next:], ring[:next])
}

// fill adds all lines to a series.
func (h *history) fill(s *fleetv1.Series, values func(*line) []float32) {
	for name, l := range h.lines {
		switch name.kind {
		case lineConnections:
			e := &fleetv1.EdgeSeries{Edge: name.detail, Connections: values(l), Group: l.group}
			if delays := h.lines[lineName{lineP50, name.detail}]; delays != nil {
				e.DeliveryP50Ms = values(delays)
			}
			if delays := h.lines[lineName{lineP99, name.detail}]; delays != nil {
				e.DeliveryP99Ms = values(delays)
			}
			s.Edges = append(s.Edges, e)
		case linePublished:
			s.Published = values(l)
		case lineDelivered:
			s.Delivered = values(l)
		case lineOpened:
			s.Opened = values(l)
		case lineClosed:
			s.Closed = append(s.Closed, &fleetv1.ReasonSeries{Reason: name.detail, Rates: values(l)})
		case lineSockets:
			s.RejectedSockets = append(s.RejectedSockets, &fleetv1.ReasonSeries{Reason: name.detail, Rates: values(l)})
		case lineRejected:
			s.RejectedJoins = append(s.RejectedJoins, &fleetv1.ReasonSeries{Reason: name.detail, Rates: values(l)})
		}
	}

	byReason := func(a, b *fleetv1.ReasonSeries) int { return cmp.Compare(a.GetReason(), b.GetReason()) }
	slices.SortFunc(s.GetClosed(), byReason)
	slices.SortFunc(s.GetRejectedJoins(), byReason)
	slices.SortFunc(s.GetRejectedSockets(), byReason)
	slices.SortFunc(s.GetEdges(), func(a, b *fleetv1.EdgeSeries) int { return cmp.Compare(a.GetEdge(), b.GetEdge()) })
}

// restore adds the values of another instance where this one has none.
func (h *history) restore(t *fleetv1.Timeline) {
	h.merge(t.GetHour(), ratio, func(l *line) []float32 { return l.hour[:] })
	h.merge(t.GetRecent(), 1, func(l *line) []float32 { return l.recent[:] })
}

// merge copies the values of s into the empty slots of one ring of each line. interval is the seconds of one slot.
func (h *history) merge(s *fleetv1.Series, interval int64, ring func(*line) []float32) {
	end, now := s.GetEnd().AsTime().Unix()/interval, h.now/interval
	add := func(kind, detail string, values []float32) {
		l := h.line(lineName{kind, detail})
		if l == nil {
			return
		}

		to := ring(l)
		for i, v := range values {
			at := end - int64(len(values)-1-i)
			slot := at % int64(len(to))
			inRing := at <= now && now-at < int64(len(to)) && at > 0
			if inRing && to[slot] != to[slot] { // NaN
				to[slot] = v
			}
		}
	}

	for _, e := range s.GetEdges() {
		add(lineConnections, e.GetEdge(), e.GetConnections())
		if l := h.lines[lineName{lineConnections, e.GetEdge()}]; l != nil {
			l.group = cmp.Or(l.group, e.GetGroup())
		}
		add(lineP50, e.GetEdge(), e.GetDeliveryP50Ms())
		add(lineP99, e.GetEdge(), e.GetDeliveryP99Ms())
	}

	add(linePublished, "", s.GetPublished())
	add(lineDelivered, "", s.GetDelivered())
	add(lineOpened, "", s.GetOpened())
	for _, c := range s.GetClosed() {
		add(lineClosed, c.GetReason(), c.GetRates())
	}
	for _, c := range s.GetRejectedSockets() {
		add(lineSockets, c.GetReason(), c.GetRates())
	}
	for _, c := range s.GetRejectedJoins() {
		add(lineRejected, c.GetReason(), c.GetRates())
	}
}
