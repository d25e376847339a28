// Command image makes an image reproducible: it removes times and names of the machine from
// the output of docker save, and writes the image to the standard output.
//
//	image FILE PROGRAM:TAG
package main

import (
	"fmt"
	"os"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

func main() {
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(file, reference string) error {
	tag, err := name.NewTag(reference)
	if err != nil {
		return err
	}
	image, err := tarball.ImageFromPath(file, nil)
	if err != nil {
		return err
	}
	if image, err = mutate.Canonical(image); err != nil {
		return err
	}
	return tarball.Write(tag, image, os.Stdout)
}
