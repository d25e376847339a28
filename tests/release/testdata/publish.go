package main

import (
	"context"
	"log"
	"os"

	"github.com/skein-mesh/skein/client"
)

func main() {
	c, err := client.New(os.Args[1:], client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := c.Publish(context.Background(), "room:1", "message", map[string]string{"text": "Hello"}); err != nil {
		log.Fatal(err)
	}
}
