package client_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/skein-mesh/skein/client"
)

// The examples need a router, such as that of "skein dev --grpc 127.0.0.1:5000".
func ExampleClient_Publish() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	c, err := client.New([]string{"127.0.0.1:5000"}, client.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	receipt, err := c.Publish(ctx, "room:lobby", "message", map[string]string{"text": "from a backend"})
	switch {
	case errors.Is(err, client.ErrUncertain):
		fmt.Println("some subscribers may have received it:", err)
	case err != nil:
		fmt.Println("not published:", err)
	default:
		fmt.Println("ordered by", receipt.Owner)
	}
}

func ExampleClient_PublishBatch() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	c, err := client.New([]string{"127.0.0.1:5000"}, client.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	results, err := c.PublishBatch(ctx, []client.Message{
		{Topic: "room:1", Event: "tick", Payload: map[string]int{"n": 1}},
		{Topic: "room:2", Event: "phx_join"}, // fails alone, because the event is reserved
	})
	fmt.Println(results[0].Owner, results[0].Err)
	fmt.Println(err)
}

func ExampleClient_Subscribe() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	c, err := client.New([]string{"127.0.0.1:5000"}, client.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	rooms := client.Subscription{
		Topics: []string{"room:*"},
		OnSubscribed: func(string) { // all later messages are delivered
			if _, err := c.Publish(ctx, "room:lobby", "message", map[string]string{"text": "hello"}); err != nil {
				fmt.Println(err)
			}
		},
		OnInterrupted: func(err error) { fmt.Println("messages may be lost:", err) },
	}
	for m, err := range c.Subscribe(ctx, rooms) {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Printf("%s %s %s\n", m.Topic, m.Event, m.Payload)
		break
	}
}

func ExampleClient_Disconnect() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	c, err := client.New([]string{"127.0.0.1:5000"}, client.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	ended, err := c.Disconnect(ctx, client.Target{User: "ada"})
	fmt.Println(ended.Connections, "connections closed:", err)
}
