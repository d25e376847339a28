//go:build e2e

package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/dynamic"

	"github.com/skein-mesh/skein/tests/process"
)

// pod runs the container of a pod, and reports its status.
type pod struct {
	host

	// Static after construction.
	node    *node
	created corev1.Pod
	began   time.Time
	output  process.Output
	deleted context.Context
	delete  context.CancelFunc

	// Guarded by the lock of the node.
	latest   corev1.Pod // before it was deleted
	stopping time.Time  // when it was deleted
	stopped  time.Time  // when its container had exited
}

func newPod(n *node, created corev1.Pod, h host) *pod {
	p := &pod{host: h, node: n, created: created, began: time.Now()}
	p.deleted, p.delete = context.WithCancel(n.ctx)
	return p
}

// run runs the pod until it is deleted. A failure fails the test.
func (p *pod) run() {
	if err := p.live(); err != nil && p.node.ctx.Err() == nil {
		p.node.t.Errorf("%s: %v\n%s", p.created.Name, err, p.output.Tail(30))
	}
}

func (p *pod) live() error {
	binding := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Binding", "metadata": map[string]any{"name": p.created.Name},
		"target": map[string]any{"kind": "Node", "name": nodeName},
	}}
	if _, err := p.api().Create(p.deleted, binding, metav1.CreateOptions{}, "binding"); err != nil {
		return fmt.Errorf("schedule: %w", err)
	}
	container, err := p.prepare()
	if err != nil {
		return err
	}
	cmd := container.command(p.node.ctx, container.entrypoint)
	if p.created.Spec.RestartPolicy == corev1.RestartPolicyNever {
		return p.complete(cmd)
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	p.node.running.Go(func() { exited <- cmd.Wait() })
	p.report(false)
	p.node.running.Go(p.probe)
	p.node.running.Go(container.updateMounts)
	select {
	case err := <-exited:
		return fmt.Errorf("the container has exited: %w", err)
	case <-p.deleted.Done():
	}
	if p.node.ctx.Err() != nil { // the test ends
		return <-exited
	}
	return p.stop(container, cmd, exited)
}

// complete runs the container of a Job to its end, and reports its exit code.
func (p *pod) complete(cmd *exec.Cmd) error {
	phase := corev1.PodSucceeded
	if err := cmd.Run(); cmd.ProcessState == nil {
		return err
	} else if err != nil {
		phase = corev1.PodFailed
	}
	ended := &corev1.ContainerStateTerminated{ExitCode: int32(cmd.ProcessState.ExitCode()), FinishedAt: metav1.Now()}
	p.setStatus(corev1.PodStatus{Phase: phase, ContainerStatuses: []corev1.ContainerStatus{{
		Name: p.created.Spec.Containers[0].Name, State: corev1.ContainerState{Terminated: ended},
	}}})
	return nil
}

// stop follows the order of a kubelet: the preStop hook, SIGTERM, and SIGKILL at the end of
// the grace period.
func (p *pod) stop(container *container, cmd *exec.Cmd, exited <-chan error) error {
	grace := time.Duration(*p.created.Spec.TerminationGracePeriodSeconds) * time.Second
	ctx, cancel := context.WithTimeout(p.node.ctx, grace)
	defer cancel()
	if hook := container.spec.Lifecycle; hook != nil && hook.PreStop != nil {
		if err := p.preStop(ctx, container, hook.PreStop); err != nil {
			p.node.t.Errorf("%s: preStop: %v", p.created.Name, err) // a kubelet continues as well
		}
	}
	_ = cmd.Process.Signal(syscall.SIGTERM) // it may have exited
	select {
	case <-exited:
	case <-ctx.Done():
		_ = cmd.Process.Kill()
		<-exited
		return fmt.Errorf("still running after its grace period of %s", grace)
	}
	p.node.mu.Lock()
	p.stopped = time.Now()
	p.node.mu.Unlock()
	now := int64(0)
	err := p.api().Delete(p.node.ctx, p.created.Name, metav1.DeleteOptions{GracePeriodSeconds: &now, Preconditions: &metav1.Preconditions{UID: &p.created.UID}})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

func (p *pod) preStop(ctx context.Context, container *container, hook *corev1.LifecycleHandler) error {
	if hook.Exec != nil {
		return container.command(ctx, hook.Exec.Command).Run()
	}
	return p.get(ctx, hook.HTTPGet)
}

// probe reports the readiness of the pod until it is deleted.
func (p *pod) probe() {
	spec := p.created.Spec.Containers[0]
	if spec.StartupProbe != nil {
		ctx, started := context.WithCancel(p.deleted)
		p.repeat(ctx, spec.StartupProbe, func(ok bool) {
			if !ok {
				p.node.t.Errorf("%s has not started in time", p.created.Name)
			}
			started()
		})
	}
	if spec.LivenessProbe != nil {
		p.node.running.Go(func() {
			p.repeat(p.deleted, spec.LivenessProbe, func(ok bool) {
				if !ok {
					p.node.t.Errorf("%s: Kubernetes would restart the container, because the liveness probe failed", p.created.Name)
				}
			})
		})
	}
	p.repeat(p.deleted, spec.ReadinessProbe, p.report)
}

// repeat repeats a probe until ctx ends, and calls changed with each new result. As in a
// kubelet, a probe fails only after several attempts.
func (p *pod) repeat(ctx context.Context, probe *corev1.Probe, changed func(ok bool)) {
	ticker := time.NewTicker(time.Duration(probe.PeriodSeconds) * time.Second)
	defer ticker.Stop()
	for failures, up := int32(0), false; ctx.Err() == nil; {
		switch err := p.check(ctx, probe); {
		case ctx.Err() != nil:
			return
		case err == nil:
			if failures = 0; !up {
				up = true
				changed(true)
			}
		default:
			if failures++; failures == probe.FailureThreshold {
				up = false
				changed(false)
			}
		}
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
}

// check tries a probe once.
func (p *pod) check(ctx context.Context, probe *corev1.Probe) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(probe.TimeoutSeconds)*time.Second)
	defer cancel()
	if probe.HTTPGet != nil {
		return p.get(ctx, probe.HTTPGet)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", p.endpoint(probe.TCPSocket.Port))
	if err != nil {
		return err
	}
	return conn.Close()
}

// get sends the HTTP request of a probe or a hook.
func (p *pod) get(ctx context.Context, action *corev1.HTTPGetAction) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.endpoint(action.Port)+action.Path, http.NoBody)
	if err != nil {
		return err
	}
	for _, h := range action.HTTPHeaders {
		request.Header.Set(h.Name, h.Value)
	}
	request.Close = true
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		return err
	}
	_ = response.Body.Close() // kubelets only check the status
	if response.StatusCode >= http.StatusBadRequest {
		return errors.New(response.Status)
	}
	return nil
}

// endpoint returns the address of a named port.
func (p *pod) endpoint(port intstr.IntOrString) string {
	for _, declared := range p.created.Spec.Containers[0].Ports {
		if declared.Name == port.StrVal {
			return net.JoinHostPort(p.address, strconv.Itoa(int(declared.ContainerPort)))
		}
	}
	return net.JoinHostPort(p.address, port.String())
}

// report updates the status of the running pod.
func (p *pod) report(ready bool) {
	now, condition := metav1.Now(), corev1.ConditionFalse
	if ready {
		condition = corev1.ConditionTrue
	}
	status := corev1.PodStatus{
		Phase: corev1.PodRunning, PodIP: p.address, PodIPs: []corev1.PodIP{{IP: p.address}}, StartTime: &metav1.Time{Time: p.began},
		ContainerStatuses: []corev1.ContainerStatus{{
			Name: p.created.Spec.Containers[0].Name, Ready: ready, Started: &ready,
			State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Time{Time: p.began}}},
		}},
	}
	for _, name := range []corev1.PodConditionType{corev1.PodInitialized, corev1.ContainersReady, corev1.PodReady} {
		status.Conditions = append(status.Conditions, corev1.PodCondition{Type: name, Status: condition, LastTransitionTime: now})
	}
	p.setStatus(status)
}

func (p *pod) setStatus(status corev1.PodStatus) {
	patch, err := json.Marshal(map[string]any{"status": status})
	if err == nil {
		_, err = p.api().Patch(p.deleted, p.created.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	}
	if err != nil && p.deleted.Err() == nil {
		p.node.t.Errorf("report the status of %s: %v", p.created.Name, err)
	}
}

func (p *pod) api() dynamic.ResourceInterface {
	return p.node.api.Resource(resource("pods")).Namespace(p.created.Namespace)
}
