//go:build e2e

package kube

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	"github.com/skein-mesh/skein/tests/namespaces"
)

// nodeName is the name of the only node.
const nodeName = "node-1"

// maxPods is the number of pods that can run during a test. No pod gets the address of an
// earlier one.
const maxPods = 96

// node replaces the scheduler and the kubelet: it runs every pod of the namespace skein.
type node struct {
	*cluster

	t       *testing.T
	ctx     context.Context // its end kills all containers
	running sync.WaitGroup
	hosts   chan host

	mu   sync.Mutex
	pods map[types.UID]*pod // including those that were deleted
}

// host is the network namespace of a pod.
type host struct{ name, address string }

// resource returns a resource of the core API.
func resource(name string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Version: "v1", Resource: name}
}

// startNode adds a node to the cluster.
func startNode(t *testing.T, c *cluster) *node {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	n := &node{cluster: c, t: t, ctx: ctx, hosts: make(chan host, maxPods), pods: map[types.UID]*pod{}}
	for i := range maxPods {
		h := host{fmt.Sprintf("pod-%d", i), fmt.Sprintf("10.99.0.%d", 10+i)}
		namespaces.Connect(t, h.name, h.address)
		namespaces.IP(t, "-n "+h.name+" route add default via "+namespaces.Gateway)
		n.hosts <- h
	}
	t.Cleanup(func() {
		cancel()
		n.running.Wait()
	})
	object := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Node", "metadata": map[string]any{"name": nodeName}}}
	if _, err := c.api.Resource(resource("nodes")).Create(ctx, object, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	informer := cache.NewSharedInformer(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			return c.api.Resource(resource("pods")).Namespace("skein").List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			return c.api.Resource(resource("pods")).Namespace("skein").Watch(ctx, options)
		},
	}, &unstructured.Unstructured{}, 0)
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: n.observe, UpdateFunc: func(_, latest any) { n.observe(latest) }})
	if err != nil {
		t.Fatal(err)
	}
	n.running.Go(func() { informer.Run(ctx.Done()) })
	return n
}

// observe starts a new pod, and stops a deleted one.
func (n *node) observe(object any) {
	var latest corev1.Pod
	if err := decode(object, &latest); err != nil {
		n.t.Error(err)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.pods[latest.UID]
	if p == nil {
		select {
		case h := <-n.hosts:
			p = newPod(n, latest, h)
		default:
			n.t.Errorf("there are more than %d pods", maxPods)
			return
		}
		n.pods[latest.UID] = p
		n.running.Go(p.run)
	}
	if latest.DeletionTimestamp == nil {
		p.latest = latest
	} else if p.stopping.IsZero() {
		p.stopping = time.Now()
		p.delete()
	}
}

// decode converts an object of the dynamic client.
func decode(object, into any) error {
	o, ok := object.(*unstructured.Unstructured)
	if !ok {
		return fmt.Errorf("unexpected object %T", object)
	}
	return runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, into)
}

// of returns the pods of a Deployment that are not being deleted, the oldest first.
func (n *node) of(deployment string) []*pod {
	return slices.DeleteFunc(n.all(deployment), func(p *pod) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return !p.stopping.IsZero()
	})
}

// all returns the pods of a Deployment, the oldest first.
func (n *node) all(deployment string) []*pod {
	n.mu.Lock()
	defer n.mu.Unlock()
	var found []*pod
	for _, p := range n.pods {
		if p.created.Labels["app.kubernetes.io/name"] == deployment {
			found = append(found, p)
		}
	}
	slices.SortFunc(found, func(a, b *pod) int { return a.began.Compare(b.began) })
	return found
}

// addresses returns the addresses of the pods of a Deployment, separated by commas.
func (n *node) addresses(deployment, port string) string {
	var list []string
	for _, p := range n.of(deployment) {
		list = append(list, p.address+":"+port)
	}
	return strings.Join(list, ",")
}
