package dashboard

import (
	"context"
	"errors"
	"sync"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// feeds runs one function for each topic that pages have joined. All methods may be called
// concurrently.
//
// A topic is in open exactly while it has a page. Its function may still run afterwards, but can publish nothing.
type feeds struct {
	run func(ctx context.Context, topic string)

	mu      sync.Mutex // guards the fields below
	open    map[string]*feed
	running sync.WaitGroup
}

// feed is one topic with pages.
type feed struct {
	channels map[*socket]phx.Term // the join_ref; empty until the page has its reply
	stop     context.CancelFunc
}

func newFeeds(run func(ctx context.Context, topic string)) *feeds {
	return &feeds{run: run, open: map[string]*feed{}}
}

// maxChannels limits the topics of one page.
const maxChannels = 100

// join adds a page to a topic. The first one starts the function, with the credentials
// of its user.
func (f *feeds) join(ctx context.Context, topic string, page *socket) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if page.channels >= maxChannels {
		return errors.New("too many channels joined")
	}

	joined := f.open[topic]
	if joined == nil {
		ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
		joined = &feed{map[*socket]phx.Term{}, stop}
		f.open[topic] = joined
		f.running.Go(func() { f.run(ctx, topic) })
	}

	joined.channels[page] = ""
	page.channels++
	return nil
}

// confirm sends the reply to a join. The page receives all events after it, and none before.
func (f *feeds) confirm(topic string, page *socket, joinRef phx.Term, reply wsframe.Frame) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open[topic].channels[page] = joinRef
	page.send(reply)
}

// joinRef returns "" if the page has not joined the topic.
func (f *feeds) joinRef(topic string, page *socket) phx.Term {
	f.mu.Lock()
	defer f.mu.Unlock()
	if joined := f.open[topic]; joined != nil {
		return joined.channels[page]
	}
	return ""
}

// leave removes a page from a topic, or from all topics if it is "". The last page stops the function.
func (f *feeds) leave(topic string, page *socket) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, joined := range f.open {
		_, has := joined.channels[page]
		selected := name == topic || topic == ""
		if has && selected {
			delete(joined.channels, page)
			page.channels--
		}
		if len(joined.channels) == 0 {
			joined.stop()
			delete(f.open, name)
		}
	}
}

// publish sends an event to the pages of a topic, unless the function with ctx has been stopped.
func (f *feeds) publish(ctx context.Context, topic, event string, content any) {
	var frames [phx.Versions]wsframe.Frame
	b := channel.Broadcast{Topic: topic, Event: event, Payload: []byte(object(content))}
	for version := range phx.Versions {
		frames[version], _ = version.Broadcast(b) // only binary payloads fail
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if joined := f.open[topic]; joined != nil && ctx.Err() == nil {
		for page, joinRef := range joined.channels {
			if joinRef != "" {
				page.send(frames[page.version])
			}
		}
	}
}
