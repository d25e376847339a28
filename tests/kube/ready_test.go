//go:build e2e

package kube

import (
	"context"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// brokenTag is the tag of images whose pods never become ready.
const brokenTag = "broken"

// longReady is the status of a pod that has been ready for longer than any minReadySeconds.
const longReady = `{"status": {"phase": "Running", "conditions": [
  {"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}
]}}`

// reportPodsReady replaces a node for tests that only count pods: it runs nothing, and reports
// each new pod as ready, unless its image is broken.
func (c *cluster) reportPodsReady(t *testing.T) {
	t.Helper()
	ctx, pods := t.Context(), c.api.Resource(resource("pods"))
	informer := cache.NewSharedInformer(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			return pods.List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			return pods.Watch(ctx, options)
		},
	}, &unstructured.Unstructured{}, 0)

	report := func(object any) {
		var p corev1.Pod
		if err := decode(object, &p); err != nil {
			t.Error(err)
			return
		}
		if strings.HasSuffix(p.Spec.Containers[0].Image, ":"+brokenTag) {
			return
		}

		_, err := pods.Namespace(p.Namespace).
			Patch(ctx, p.Name, types.MergePatchType, []byte(longReady), metav1.PatchOptions{}, "status")
		if err != nil && !apierrors.IsNotFound(err) && ctx.Err() == nil {
			t.Errorf("report the status of %s: %v", p.Name, err)
		}
	}
	if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: report}); err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	running.Go(func() { informer.Run(ctx.Done()) })
	t.Cleanup(running.Wait)
}
