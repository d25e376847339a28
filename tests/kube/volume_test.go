//go:build e2e

package kube

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// file is a file of a volume.
type file struct {
	path string
	data []byte
	mode os.FileMode
}

// write creates the file in a folder. Members of group can read it if its mode allows it.
func (f file) write(folder string, group *int64) error {
	path := filepath.Join(folder, f.path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path, f.data, f.mode); err != nil {
		return err
	}
	if group == nil {
		return nil
	}
	return os.Chown(path, 0, int(*group))
}

// mount is a volume in a container.
type mount struct {
	volume   corev1.Volume
	folder   string
	files    []file
	versions int
}

// update replaces all files at once, as a kubelet does: each file is a link into ..data, which
// is a link to the folder of the latest version.
func (m *mount) update(p *pod) error {
	files, err := p.files(m.volume)
	if err != nil || reflect.DeepEqual(files, m.files) {
		return err
	}
	m.files = files
	m.versions++
	version := fmt.Sprint("..", m.versions)
	for _, f := range files {
		if err := f.write(filepath.Join(m.folder, version), p.created.Spec.SecurityContext.FSGroup); err != nil {
			return err
		}
		if err := os.Symlink("..data/"+f.path, filepath.Join(m.folder, f.path)); err != nil && !os.IsExist(err) {
			return err
		}
	}
	return errors.Join(
		os.Symlink(version, m.folder+"/..data_tmp"), os.Rename(m.folder+"/..data_tmp", m.folder+"/..data"),
		os.RemoveAll(fmt.Sprint(m.folder, "/..", m.versions-1)),
	)
}

// read reads an object of the pod's namespace.
func (p *pod) read(kind, name string, into any) error {
	object, err := p.node.api.Resource(resource(kind)).Namespace(p.created.Namespace).Get(p.deleted, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	return decode(object, into)
}

// files returns the files of a volume.
func (p *pod) files(v corev1.Volume) ([]file, error) {
	switch {
	case v.Secret != nil:
		return p.secret(v.Secret.SecretName, v.Secret.Items, v.Secret.DefaultMode)
	case v.ConfigMap != nil:
		return p.configMap(v.ConfigMap.Name, v.ConfigMap.Items, v.ConfigMap.DefaultMode)
	case v.Projected == nil:
		return nil, fmt.Errorf("unsupported source %+v", v.VolumeSource)
	}
	var all []file
	for _, source := range v.Projected.Sources {
		files, err := p.projected(source, v.Projected.DefaultMode)
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, nil
}

// selected returns the selected keys of a Secret or ConfigMap, or all of them.
func selected(data map[string][]byte, items []corev1.KeyToPath, mode *int32) []file {
	if len(items) == 0 {
		for _, key := range slices.Sorted(maps.Keys(data)) {
			items = append(items, corev1.KeyToPath{Key: key, Path: key})
		}
	}
	var files []file
	for _, item := range items {
		files = append(files, file{item.Path, data[item.Key], os.FileMode(*mode)})
	}
	return files
}

func (p *pod) secret(name string, items []corev1.KeyToPath, mode *int32) ([]file, error) {
	var object corev1.Secret
	err := p.read("secrets", name, &object)
	return selected(object.Data, items, mode), err
}

func (p *pod) configMap(name string, items []corev1.KeyToPath, mode *int32) ([]file, error) {
	var object corev1.ConfigMap
	err := p.read("configmaps", name, &object)
	data := map[string][]byte{}
	for key, text := range object.Data {
		data[key] = []byte(text)
	}
	return selected(data, items, mode), err
}

// projected returns the files of one source of a projected volume.
func (p *pod) projected(source corev1.VolumeProjection, mode *int32) ([]file, error) {
	switch {
	case source.Secret != nil:
		return p.secret(source.Secret.Name, source.Secret.Items, mode)
	case source.ConfigMap != nil:
		return p.configMap(source.ConfigMap.Name, source.ConfigMap.Items, mode)
	case source.DownwardAPI != nil:
		var files []file
		for _, item := range source.DownwardAPI.Items {
			value, err := p.field(item.FieldRef.FieldPath)
			if err != nil {
				return nil, err
			}
			files = append(files, file{item.Path, []byte(value), os.FileMode(*mode)})
		}
		return files, nil
	case source.ServiceAccountToken != nil:
		token, err := p.token(*source.ServiceAccountToken.ExpirationSeconds)
		return []file{{source.ServiceAccountToken.Path, []byte(token), os.FileMode(*mode)}}, err
	}
	return nil, fmt.Errorf("unsupported source %+v", source)
}

// token requests a token for the service account of the pod.
func (p *pod) token(seconds int64) (string, error) {
	account := p.created.Spec.ServiceAccountName
	request := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "metadata": map[string]any{"name": account},
		"spec": map[string]any{
			"expirationSeconds": seconds,
			"boundObjectRef":    map[string]any{"apiVersion": "v1", "kind": "Pod", "name": p.created.Name, "uid": string(p.created.UID)},
		},
	}}
	response, err := p.node.api.Resource(resource("serviceaccounts")).Namespace(p.created.Namespace).Create(p.deleted, request, metav1.CreateOptions{}, "token")
	if err != nil {
		return "", err
	}
	var granted authenticationv1.TokenRequest
	err = decode(response, &granted)
	return granted.Status.Token, err
}
