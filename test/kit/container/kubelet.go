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
	InitContainers  []containerSpec
	Containers      [1]containerSpec
	Volumes         []struct {
		Name   string
		Secret *struct {
			SecretName  string
			DefaultMode os.FileMode
		}
		ConfigMap *struct {
			Name        string
			DefaultMode os.FileMode
		}
		Projected *struct {
			Sources     []struct{ Secret struct{ Name string } }
			DefaultMode os.FileMode
		}
		PersistentVolumeClaim *struct{ ClaimName string }
		EmptyDir              *struct{}
	}
}

type containerSpec struct {
	Name, Image, WorkingDir string
	RestartPolicy           string // "Always" makes an init container a sidecar
	Command                 []string
	Env                     []struct {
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
	StartupProbe, LivenessProbe, ReadinessProbe Action
	Lifecycle                                   struct{ PreStop Action }
}

// Action is a probe or a hook.
type Action struct {
	HTTPGet struct{ Path, Port, Scheme string }
	Exec    struct{ Command []string }
}

// Kubelet runs the pods of a StatefulSet with one container, after their init containers and beside their sidecars.
type Kubelet struct {
	T       testing.TB
	Image   *Image
	Derived map[string]Mount  // by the name of an image, the folder that it adds to Image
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
	Sidecars                     map[string]*Container
	Startup, Liveness, Readiness Action

	kubelet *Kubelet
	name    string
	spec    podSpec
	volumes map[string]string // folders by name
	labels  map[string]string
	ports   map[string]string
}

// Create makes the network and the volumes of a pod, which has no container yet.
func (k *Kubelet) Create(set string, ordinal int) *Pod {
	k.T.Helper()

	o := k.Object("StatefulSet", set)
	spec := o.Spec.Template.Spec
	c := spec.Containers[0]
	p := &Pod{
		Network: NewNetwork(k.T), Sidecars: map[string]*Container{},
		Startup: c.StartupProbe, Liveness: c.LivenessProbe, Readiness: c.ReadinessProbe,
		kubelet: k, name: set + "-" + strconv.Itoa(ordinal), spec: spec, volumes: k.volumes(spec),
		labels: o.Spec.Template.Metadata.Labels, ports: map[string]string{},
	}

	for _, port := range c.Ports {
		p.ports[port.Name] = strconv.Itoa(port.ContainerPort)
	}
	for _, claim := range o.Spec.VolumeClaimTemplates {
		p.volumes[claim.Metadata.Name] = k.claim(claim.Metadata.Name+"-"+p.name, spec.SecurityContext.FSGroup)
	}

	return p
}

// start starts one of the pod's containers. Unlike a real kubelet, it does not create a missing subPath.
func (p *Pod) start(c containerSpec) *Container {
	k := p.kubelet
	k.T.Helper()

	user := fmt.Sprintf("%d:%d", p.spec.SecurityContext.RunAsUser, p.spec.SecurityContext.RunAsGroup)
	s := Spec{Command: c.Command, Dir: c.WorkingDir, User: user, Hosts: k.Hosts}
	if added, ok := k.Derived[c.Image]; ok {
		s.Mounts = append(s.Mounts, added)
	}

	for _, e := range c.Env {
		if e.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			e.Value = p.name
		}
		s.Env = append(s.Env, e.Name+"="+e.Value)
	}

	for _, m := range c.VolumeMounts {
		if p.volumes[m.Name] == "" {
			k.T.Fatalf("the volume %s is missing, or of a kind that this kubelet lacks", m.Name)
		}
		s.Mounts = append(s.Mounts, Mount{filepath.Join(p.volumes[m.Name], m.SubPath), m.MountPath, m.ReadOnly})
	}

	return k.Image.Start(k.T, p.Network, s)
}

// volumes returns folders by name. As in Kubernetes ("Configure a Security Context for a Pod or Container"), they belong to root
// and to the pod's fsGroup.
func (k *Kubelet) volumes(pod podSpec) map[string]string {
	group := pod.SecurityContext.FSGroup
	folders := map[string]string{}
	for _, v := range pod.Volumes {
		switch {
		case v.Secret != nil:
			folders[v.Name] = k.project(v.Secret.DefaultMode, group, k.Object("Secret", v.Secret.SecretName))
		case v.ConfigMap != nil:
			folders[v.Name] = k.project(v.ConfigMap.DefaultMode, group, k.Object("ConfigMap", v.ConfigMap.Name))
		case v.Projected != nil:
			var secrets []Object
			for _, source := range v.Projected.Sources {
				secrets = append(secrets, k.Object("Secret", source.Secret.Name))
			}
			folders[v.Name] = k.project(v.Projected.DefaultMode, group, secrets...)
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

// project writes the keys of Secrets or ConfigMaps as new files behind symbolic links.
func (k *Kubelet) project(mode os.FileMode, group int, objects ...Object) string {
	dir := k.folder(0o755, group)
	check(k.T, os.Mkdir(filepath.Join(dir, "..data"), 0o755))

	for _, o := range objects {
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
	}

	return dir
}

// Start runs the init containers in their order, and then starts the pod's container. A sidecar only has to pass its startup probe.
func (p *Pod) Start() {
	t := p.kubelet.T
	t.Helper()

	for _, spec := range p.spec.InitContainers {
		c := p.start(spec)
		if spec.RestartPolicy == "Always" {
			c.Until(spec.Name+" has started", func() bool { return c.succeeds(spec.StartupProbe.Exec.Command) })
			p.Sidecars[spec.Name] = c
		} else if code := c.Wait(); code != 0 {
			t.Fatalf("the init container %s ended with code %d:\n%s", spec.Name, code, c.Output)
		}
	}
	p.Restart()
}

// Restart starts the pod's container again, after it has ended.
func (p *Pod) Restart() {
	p.kubelet.T.Helper()
	p.Container = p.start(p.spec.Containers[0])
}

// Delete runs the hook that precedes a stop, and stops the container and then the sidecars. It returns the highest exit code.
func (p *Pod) Delete() int {
	p.t.Helper()

	if hook := p.spec.Containers[0].Lifecycle.PreStop.Exec.Command; hook != nil {
		p.Network.Shell("/", p.Exec()+" "+quote(hook...))
	}
	code := p.Stop()
	for _, sidecar := range p.Sidecars {
		code = max(code, sidecar.Stop())
	}
	return code
}

// Passes calls a probe. Like a kubelet, it asks by address and verifies no certificate.
func (p *Pod) Passes(probe Action) bool {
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
	if !s.PublishNotReadyAddresses && p.Readiness.HTTPGet.Path != "" && !p.Passes(p.Readiness) {
		return ""
	}
	return p.ports[s.Ports[0].TargetPort]
}
