// Package compose tests deploy/compose with a real container engine. It uses the compose
// file and the Dockerfiles of the repository. The clients are skein verify, and Chromium with
// the npm packages of tests/phoenixjs.
//
// The tests of the projects of skein init give the engine a network
// of its own, where they run the commands of the manual with their fixed ports.
//
// The tests need no registry: they create the base images from files of this machine.
// Those that do not test a build load images that the suite builds once.
// They have the build tag e2e, and need root, Docker, micromamba for Compose, and the programs
// that make build created in bin/. They start their own container engine, and stop it at
// the end.
package compose
