package cluster

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"
)

// agentLine returns the line that the agent port of an edge sends to HAProxy.
func (e *edgeNode) agentLine(c *fleet) string {
	c.t.Helper()
	conn, err := c.network.dial(context.Background(), balancerHost, e.agent)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	line, err := io.ReadAll(conn)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(line)
}

// publicReadyz returns the response to a health check on the port for clients. Like the
// checks of many load balancers, the request has no Host header.
func (e *edgeNode) publicReadyz(c *fleet) string {
	c.t.Helper()
	conn, err := c.network.dial(context.Background(), balancerHost, e.clients)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "GET /readyz HTTP/1.0\r\n\r\n"); err != nil {
		c.t.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return fmt.Sprint(response.StatusCode, " ", string(body))
}

// topicOf returns a topic that the router owns if all routers are ready.
func (c *fleet) topicOf(r *routerNode) string {
	for i := 0; ; i++ {
		if topic := fmt.Sprintf("room:%d", i); c.owner(topic) == r {
			return topic
		}
	}
}

// No edge can reach one of the routers, but the routers reach each other. New clients can
// still connect to every edge, and join the topics of the remaining routers.
func TestEdgesAcceptClientsWithOneUnreachableRouter(t *testing.T) {
	run(t, size{edges: 2, routers: 3}, func(c *fleet) {
		time.Sleep(35 * time.Second) // virtual time: the agent ports do not send "ready" any more
		unreachable, served := c.routers[2], c.topicOf(c.routers[0])
		joined := c.joined(served)
		cut := func(yes bool) {
			for _, e := range c.edges {
				c.network.cut(e.host, unreachable.host, yes)
			}
		}
		cut(true)
		time.Sleep(10 * time.Second) // virtual time
		for _, e := range c.edges {
			if err := e.Ready(); err != nil {
				t.Errorf("%s is not ready: %v", e.id, err)
			}
			if line := e.agentLine(c); line != "up ready 10%\n" {
				t.Errorf("the agent port of %s sends %q", e.id, line)
			}
			if response := e.publicReadyz(c); response != "200 ok\n" {
				t.Errorf("%s: /readyz on the port for clients returns %q", e.id, response)
			}
		}
		c.addCutEdge("e3", unreachable).awaitReady(t)
		for _, e := range c.edges {
			cl := c.connect(e)
			cl.join(served)
			joined = append(joined, cl)
		}
		p := joined[0].publisher(served, "e")
		p.next()
		for _, cl := range joined {
			p.all(t, cl)
		}
		cut(false)
		time.Sleep(5 * time.Second) // virtual time
		for _, cl := range joined {
			cl.join(c.topicOf(unreachable))
		}
		if line := c.edges[0].agentLine(c); line != "up ready 100%\n" {
			t.Errorf("the agent port sends %q after the router is reachable again", line)
		}
		c.socketsStay()
	})
}
