package container

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json/v2"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chancery/test/kit/await"
)

// Object has what a [Kubelet] and its tests read of a StatefulSet, ConfigMap, Secret or Service.
type Object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     podSpec
		}
		VolumeClaimTemplates     []struct{ Metadata struct{ Name string } }
		Selector                 map[string]any
		PublishNotReadyAddresses bool
		Ports                    []struct{ TargetPort string }
	}
}

type podSpec struct {
	SecurityContext struct{ RunAsUser, RunAsGroup, FSGroup int }
	Containers      [1]struct {
		Command    []string
		WorkingDir string
		Env        []struct {
			Name, Value string
			ValueFrom   struct{ FieldRef struct{ FieldPath string } }
		}
		Ports []struct {
			Name          string
			ContainerPort int
		}
		VolumeMounts []struct {
			Name, MountPath, SubPath string
			ReadOnly                 bool
		}
		StartupProbe, LivenessProbe, ReadinessProbe Get
		Lifecycle                                   struct {
			PreStop struct{ Exec struct{ Command []string } }
		}
	}
	Volumes []struct {
		Name   string
		Secret *struct {
			SecretName  string
			DefaultMode os.FileMode
		}
		ConfigMap *struct {
			Name        string
			DefaultMode os.FileMode
		}
		PersistentVolumeClaim *struct{ ClaimName string }
		EmptyDir              *struct{}
	}
}

// Get is a probe.
type Get struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

// Kubelet runs the pods of a StatefulSet with one container.
type Kubelet struct {
	T       testing.TB
	Image   *Image
	Hosts   []string          // see [Spec]
	Claims  map[string]string // the folder of each persistent volume; those that are missing are made
	objects []Object
}

// Load takes the output of kubectl get -o json for the pods that are created from now on.
func (k *Kubelet) Load(file string) {
	k.T.Helper()
	b, err := os.ReadFile(file)
	check(k.T, err)
	var list struct{ Items []Object }
	check(k.T, json.Unmarshal(b, &list, json.MatchCaseInsensitiveNames(true)))
	k.objects = list.Items
}

// Object returns one of those that were loaded.
func (k *Kubelet) Object(kind, name string) Object {
	k.T.Helper()
	i := slices.IndexFunc(k.objects, func(o Object) bool { return o.Kind == kind && o.Metadata.Name == name })
	if i < 0 {
		k.T.Fatalf("there is no %s %s", kind, name)
	}
	return k.objects[i]
}

// Pod is a pod with its container as it was started last.
type Pod struct {
	*Container
	Network                      *Network
	Startup, Liveness, Readiness Get

	kubelet *Kubelet
	spec    Spec
	labels  map[string]string
	ports   map[string]string
	preStop []string
}

// Create makes the network and the volumes of a pod, which has no container yet.
func (k *Kubelet) Create(set string, ordinal int) *Pod {
	k.T.Helper()

	name := set + "-" + strconv.Itoa(ordinal)
	o := k.Object("StatefulSet", set)
	pod := o.Spec.Template.Spec
	c := pod.Containers[0]
	p := &Pod{
		Network: NewNetwork(k.T), Startup: c.StartupProbe, Liveness: c.LivenessProbe, Readiness: c.ReadinessProbe,
		kubelet: k, labels: o.Spec.Template.Metadata.Labels, ports: map[string]string{}, preStop: c.Lifecycle.PreStop.Exec.Command,
	}
	user := fmt.Sprintf("%d:%d", pod.SecurityContext.RunAsUser, pod.SecurityContext.RunAsGroup)
	p.spec = Spec{Command: c.Command, Dir: c.WorkingDir, User: user, Hosts: k.Hosts}

	for _, e := range c.Env {
		if e.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			e.Value = name
		}
		p.spec.Env = append(p.spec.Env, e.Name+"="+e.Value)
	}

	for _, port := range c.Ports {
		p.ports[port.Name] = strconv.Itoa(port.ContainerPort)
	}

	volumes := k.volumes(pod)
	for _, claim := range o.Spec.VolumeClaimTemplates {
		volumes[claim.Metadata.Name] = k.claim(claim.Metadata.Name+"-"+name, pod.SecurityContext.FSGroup)
	}

	for _, m := range c.VolumeMounts {
		if volumes[m.Name] == "" {
			k.T.Fatalf("the volume %s is missing, or of a kind that this kubelet lacks", m.Name)
		}
		p.spec.Mounts = append(p.spec.Mounts, Mount{filepath.Join(volumes[m.Name], m.SubPath), m.MountPath, m.ReadOnly})
	}

	return p
}

// volumes returns folders by name. As in Kubernetes ("Configure a Security Context for a Pod or Container"), they belong to root
// and to the pod's fsGroup.
func (k *Kubelet) volumes(pod podSpec) map[string]string {
	group := pod.SecurityContext.FSGroup
	folders := map[string]string{}
	for _, v := range pod.Volumes {
		switch {
		case v.Secret != nil:
			folders[v.Name] = k.project(k.Object("Secret", v.Secret.SecretName), v.Secret.DefaultMode, group)
		case v.ConfigMap != nil:
			folders[v.Name] = k.project(k.Object("ConfigMap", v.ConfigMap.Name), v.ConfigMap.DefaultMode, group)
		case v.PersistentVolumeClaim != nil:
			folders[v.Name] = k.claim(v.PersistentVolumeClaim.ClaimName, group)
		case v.EmptyDir != nil:
			folders[v.Name] = k.folder(0o777, group)
		}
	}

	return folders
}

func (k *Kubelet) claim(name string, group int) string {
	if k.Claims[name] == "" {
		k.Claims[name] = k.folder(0o775, group)
	}
	return k.Claims[name]
}

func (k *Kubelet) folder(mode os.FileMode, group int) string {
	dir := k.T.TempDir()
	check(k.T, os.Chown(dir, 0, group))
	check(k.T, os.Chmod(dir, mode|os.ModeSetgid))
	return dir
}

// project writes the keys of a Secret or ConfigMap as new files behind symbolic links.
func (k *Kubelet) project(o Object, mode os.FileMode, group int) string {
	dir := k.folder(0o755, group)
	check(k.T, os.Mkdir(filepath.Join(dir, "..data"), 0o755))

	for key, value := range o.Data {
		content := []byte(value)
		if o.Kind == "Secret" {
			var err error
			content, err = base64.StdEncoding.DecodeString(value)
			check(k.T, err)
		}
		check(k.T, os.WriteFile(filepath.Join(dir, "..data", key), content, mode))
		check(k.T, os.Symlink("..data/"+key, filepath.Join(dir, key)))
	}

	return dir
}

// Restart starts the pod's container, for the first time or after it has ended.
func (p *Pod) Restart() {
	p.kubelet.T.Helper()
	p.Container = p.kubelet.Image.Start(p.kubelet.T, p.Network, p.spec)
}

// Delete runs the hook that precedes a stop, then stops the container and returns its exit code.
func (p *Pod) Delete() int {
	p.t.Helper()
	if p.preStop != nil {
		p.Network.Shell("/", p.Exec()+" "+quote(p.preStop...))
	}
	return p.Stop()
}

// Passes calls a probe. Like a kubelet, it asks by address and verifies no certificate.
func (p *Pod) Passes(probe Get) bool {
	get := probe.HTTPGet
	port := p.ports[get.Port]
	client := http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return p.Network.Dial(ctx, port) },
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		DisableKeepAlives: true,
	}}

	url := strings.ToLower(get.Scheme) + "://" + net.JoinHostPort(Address, port) + get.Path
	request, err := http.NewRequestWithContext(await.Context(p.t), http.MethodGet, url, nil)
	check(p.t, err)

	answer, err := client.Do(request)
	if err != nil {
		return false
	}

	answer.Body.Close()
	return answer.StatusCode < http.StatusBadRequest
}

// Endpoint returns the port on which a Service would now send its first port's traffic to the pod; "": it would not.
func (p *Pod) Endpoint(service string) string {
	s := p.kubelet.Object("Service", service).Spec
	for label, value := range s.Selector {
		if p.labels[label] != value {
			return ""
		}
	}
	if !s.PublishNotReadyAddresses && p.Readiness != (Get{}) && !p.Passes(p.Readiness) {
		return ""
	}
	return p.ports[s.Ports[0].TargetPort]
}
