package proc

import "os"

// InContainer reports whether the process seems to run in a container of Docker, Podman or Kubernetes. It is a
// guess, so use it only to word an advice.
func InContainer() bool {
	for _, marker := range []string{"/.dockerenv", "/run/.containerenv"} {
		if _, err := os.Stat(marker); err == nil {
			return true
		}
	}
	return os.Getenv("KUBERNETES_SERVICE_HOST") != ""
}
