// Package kube runs a fleet in a Kubernetes cluster, and updates it while clients are
// connected. etcd, the API server and the controllers are those of Kubernetes. The manifests
// come from deploy/kubernetes and deploy/helm.
//
// The package replaces the scheduler, the kubelet and the container runtime: [node] runs the
// containers of each pod as processes with their own network address and root folder. It
// follows the probes, the preStop hooks and the grace periods of the manifests, and updates
// mounted ConfigMaps and Secrets. A small DNS server replaces CoreDNS. There is no kube-proxy,
// so clients connect to the pods of HAProxy.
//
// The tests take some minutes. Run them with make kube.
package kube
