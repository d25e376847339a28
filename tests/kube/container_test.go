//go:build e2e

package kube

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/skein-mesh/skein/tests/process"
)

// container runs programs in the root folder and with the address of a pod.
type container struct {
	spec       corev1.Container
	pod        *pod
	root       string   // its root folder on this machine
	from, to   string   // the file or folder of this machine that replaces the image, and its path in the container
	entrypoint []string // with the arguments
	env        []string
	user       string
	mounts     []*mount
}

// enter mounts the image, and runs a program as an unprivileged user. "ip netns exec"
// created a mount namespace for it, so the mounts end with the program.
const enter = `set -e
root=$1 from=$2 to=$3 user=$4
shift 4
mount --bind -o ro "$from" "$root$to"
mount -t proc none "$root/proc"
mount --rbind /dev "$root/dev"
exec chroot --userspec="$user" --groups= "$root" "$@"`

// command prepares a program that runs in the container until ctx ends.
func (c *container) command(ctx context.Context, program []string) *exec.Cmd {
	args := []string{"netns", "exec", c.pod.name, "sh", "-c", enter, "sh", c.root, c.from, c.to, c.user}
	cmd := exec.CommandContext(ctx, "ip", append(args, program...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = c.env, &c.pod.output, &c.pod.output
	return cmd
}

// prepare creates the files and the environment of the container.
func (p *pod) prepare() (*container, error) {
	if n := len(p.created.Spec.Containers); n != 1 {
		return nil, fmt.Errorf("only pods with one container are supported, got %d", n)
	}
	spec := p.created.Spec.Containers[0]
	folder := p.created.Name + "-" + string(p.created.UID) // a later pod can have the same name
	c := &container{spec: spec, pod: p, root: filepath.Join(p.node.dir, "pods", folder)}
	security := p.created.Spec.SecurityContext
	c.user = fmt.Sprintf("+%d:+%d", *security.RunAsUser, *security.RunAsGroup)
	if program, _, _ := strings.Cut(filepath.Base(spec.Image), ":"); strings.HasPrefix(program, "skein") {
		c.from, c.to, c.entrypoint = process.Built(p.node.t, program), "/skein", []string{"/skein"} // like deploy/docker/Dockerfile
	} else {
		c.from, c.to = "/usr", "/usr" // a program of Debian
	}
	if len(spec.Command) > 0 {
		c.entrypoint = spec.Command
	}
	c.entrypoint = slices.Concat(c.entrypoint, spec.Args)
	var err error
	if c.env, err = p.environment(spec); err != nil {
		return nil, err
	}
	if err := c.createRoot(); err != nil {
		return nil, err
	}
	for _, m := range spec.VolumeMounts {
		i := slices.IndexFunc(p.created.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })
		mounted := &mount{volume: p.created.Spec.Volumes[i], folder: filepath.Join(c.root, m.MountPath)}
		if err := mounted.update(p); err != nil {
			return nil, fmt.Errorf("volume %s: %w", m.Name, err)
		}
		if !strings.HasPrefix(m.Name, "kube-api-access-") { // its token lasts longer than a test
			c.mounts = append(c.mounts, mounted)
		}
	}
	return c, nil
}

// updateMounts follows the ConfigMaps and Secrets until the pod is deleted. A kubelet needs about
// a minute for that.
func (c *container) updateMounts() {
	ticker := time.NewTicker(3 * time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-c.pod.deleted.Done():
			return
		case <-ticker.C:
		}
		for _, m := range c.mounts {
			if err := m.update(c.pod); err != nil && !apierrors.IsNotFound(err) && c.pod.deleted.Err() == nil {
				c.pod.node.t.Errorf("%s: volume %s: %v", c.pod.created.Name, m.volume.Name, err)
			}
		}
	}
}

// createRoot creates the root folder with the files that a container runtime adds.
func (c *container) createRoot() error {
	resolv := fmt.Sprintf("nameserver %s\nsearch %[2]s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n", nameserver, c.pod.created.Namespace)
	err := errors.Join(
		file{"etc/resolv.conf", []byte(resolv), 0o644}.write(c.root, nil),
		os.Mkdir(filepath.Join(c.root, "proc"), 0o755), os.Mkdir(filepath.Join(c.root, "dev"), 0o755),
	)
	if c.to != "/usr" {
		return errors.Join(err, file{c.to, nil, 0o755}.write(c.root, nil)) // the program is mounted here
	}
	for _, name := range []string{"bin", "sbin", "lib", "lib64"} {
		err = errors.Join(err, os.Symlink("usr/"+name, filepath.Join(c.root, name)))
	}
	return errors.Join(err, os.Mkdir(filepath.Join(c.root, "usr"), 0o755))
}

// environment returns the environment of a container.
func (p *pod) environment(spec corev1.Container) ([]string, error) {
	env := []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "KUBERNETES_SERVICE_HOST=" + apiServer, "KUBERNETES_SERVICE_PORT=443"}
	for _, e := range spec.Env {
		value := e.Value
		for _, earlier := range env {
			name, text, _ := strings.Cut(earlier, "=")
			value = strings.ReplaceAll(value, "$("+name+")", text)
		}
		if e.ValueFrom != nil {
			var err error
			if value, err = p.value(spec, e.ValueFrom); err != nil {
				return nil, fmt.Errorf("%s: %w", e.Name, err)
			}
		}
		env = append(env, e.Name+"="+value)
	}
	return env, nil
}

func (p *pod) value(spec corev1.Container, source *corev1.EnvVarSource) (string, error) {
	switch {
	case source.FieldRef != nil:
		return p.field(source.FieldRef.FieldPath)
	case source.ResourceFieldRef != nil && source.ResourceFieldRef.Resource == "requests.cpu":
		return fmt.Sprint(spec.Resources.Requests.Cpu().Value()), nil // rounded up
	case source.SecretKeyRef != nil:
		var secret corev1.Secret
		err := p.read("secrets", source.SecretKeyRef.Name, &secret)
		return string(secret.Data[source.SecretKeyRef.Key]), err
	}
	return "", fmt.Errorf("unsupported source %+v", source)
}

// field returns a field of the pod.
func (p *pod) field(path string) (string, error) {
	switch path {
	case "status.podIP":
		return p.address, nil
	case "metadata.name":
		return p.created.Name, nil
	case "metadata.namespace":
		return p.created.Namespace, nil
	}
	if label, ok := strings.CutPrefix(path, "metadata.labels['"); ok {
		return p.created.Labels[strings.TrimSuffix(label, "']")], nil
	}
	return "", fmt.Errorf("unsupported field %s", path)
}
