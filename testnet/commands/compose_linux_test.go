//go:build secondtier

package commands

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestComposeFileFormsOneCluster(t *testing.T) { replaceEachContainer(t, readComposeFile) }

func TestKubernetesPodsOutliveTheirVolumes(t *testing.T) { replaceEachContainer(t, readManifests) }

// container is what a compose file or a manifest gives to a peer.
type container struct {
	dnsName          string
	env, args, probe []string
	secrets          map[string]string // the contents of files below /run, by path

	testnettest.Peer
	process *os.Process
}

// replaceEachContainer starts three containers, and then gives one after the other an empty volume and a new address.
func replaceEachContainer(t *testing.T, read func(*testing.T) []*container) {
	t.Parallel()
	for _, name := range []string{"unshare", "nsenter", "hostname", "mount"} {
		tiertest.Program(t, name)
	}
	if !kubotest.InOwnNetwork(t) {
		return
	}

	all := read(t)
	engine := newEngine(t)
	for _, c := range slices.Backward(all) {
		engine.start(c)
	}
	for _, c := range all {
		awaitOutput(t, c.Peer, "3 members", "peers")
	}

	const letter = "This outlives all hosts."
	check(t, os.WriteFile(engine.dir+"/letter", []byte(letter), 0o644))
	all[2].Expect(testnettest.Command{Args: "add --wait " + engine.dir + "/letter"})

	for _, c := range slices.Backward(all) {
		check(t, c.process.Kill())
		engine.start(c)
		awaitOutput(t, c.Peer, `"verdict":"ok"`, "--json", "health")
	}

	for _, c := range all {
		awaitOutput(t, c.Peer, "3 members", "peers")
		awaitOutput(t, c.Peer, letter, "cat", "letter")
	}
	all[0].Expect(testnettest.Command{Args: "policy set grace=2h"}) // it is still the admin

	all[2].Expect(testnettest.Command{Args: "leave --force"})
	testnettest.Poll(t, tiertest.Hang, "the container idles", func() error {
		if log, _ := os.ReadFile(all[2].Dir + ".log"); !strings.Contains(string(log), "remove the container") {
			return errors.New(string(log))
		}
		return nil
	})
}

// engine gives a peer what a container has: a random host name, an address of its own, the names of the
// others, and the container's environment and no more. No route leads out of their network.
type engine struct {
	t       *testing.T
	dir     string
	started int
	addrs   map[string]string // by DNS name
}

func newEngine(t *testing.T) *engine {
	if out, err := exec.Command("ip", "link", "add", "containers", "up", "type", "bridge").CombinedOutput(); err != nil {
		t.Fatalf("add the bridge: %v: %s", err, out)
	}
	return &engine{t: t, dir: disktest.ShortDir(t), addrs: map[string]string{}}
}

// start runs a container with an empty volume, and waits until its probe passes.
func (e *engine) start(c *container) {
	e.started++
	id := fmt.Sprint("c", e.started)
	e.addrs[c.dnsName] = fmt.Sprint("192.0.2.", e.started)

	var names string
	for name, addr := range e.addrs {
		names += addr + " " + name + "\n"
	}
	check(e.t, os.WriteFile(e.dir+"/hosts", []byte(names), 0o644))

	script := fmt.Sprintf(`hostname %[1]s
		mount --bind %[2]s/hosts /etc/hosts
		ip link add eth0 type veth peer name %[1]s netns %[3]d
		nsenter --net --target %[3]d ip link set %[1]s master containers up
		ip address add %[4]s/24 dev eth0
		ip link set eth0 up
		ip link set lo up
		mount -t tmpfs none /run
		`, id, e.dir, os.Getpid(), e.addrs[c.dnsName])
	for path, content := range c.secrets {
		script += fmt.Sprintf("mkdir -p $(dirname %[1]s); printf %[2]s > %[1]s\n", path, content)
	}

	c.Peer = testnettest.PeerIn(e.t, e.dir+"/"+id)
	image := []string{"PINFOLD_PATH=" + c.Dir, "PINFOLD_CONTAINER=true", testnettest.Exe} // as in the Dockerfile
	cmd := exec.Command("unshare", slices.Concat([]string{"--net", "--uts", "--mount", "sh", "-ec", script + `exec env -i "$@"`, "sh"}, c.env, image, c.args)...)
	testnettest.RunInBackground(e.t, cmd, c.Dir+".log")
	c.process = cmd.Process
	awaitOutput(e.t, c.Peer, "alive", c.probe...)
}

func readComposeFile(t *testing.T) (all []*container) {
	var file struct {
		Services map[string]struct{ Environment map[string]string }
	}
	check(t, yaml.Unmarshal([]byte(read(t, "compose.three.yaml")), &file))

	dotEnv := map[string]string{}
	for _, name := range []string{"PINFOLD_SECRET", "PINFOLD_API_PASSWORD", "PEER0_SEED", "PEER1_SEED", "PEER2_SEED"} {
		dotEnv[name] = testnettest.NewSecret()
	}
	expand := func(expression string) string {
		name, _, _ := strings.Cut(expression, ":")
		_, fallback, _ := strings.Cut(expression, ":-")
		return cmp.Or(dotEnv[name], fallback)
	}

	for _, name := range slices.Sorted(maps.Keys(file.Services)) {
		c := &container{dnsName: name, args: []string{"up"}, probe: []string{"health", "--alive"}} // as in the Dockerfile
		for key, value := range file.Services[name].Environment {
			c.env = append(c.env, key+"="+os.Expand(value, expand))
		}
		all = append(all, c)
	}
	return all
}

// node is a part of a manifest.
type node struct{ value any }

// at follows a path of keys with dots between them.
func (n node) at(path string) node {
	for key := range strings.SplitSeq(path, ".") {
		fields, _ := n.value.(map[string]any)
		n.value = fields[key]
	}
	return n
}

func (n node) list() (out []node) {
	for _, v := range n.value.([]any) {
		out = append(out, node{v})
	}
	return out
}

func (n node) words() []string { return strings.Fields(strings.Trim(n.String(), "[]")) }

func (n node) String() string { return fmt.Sprint(n.value) }

func readManifests(t *testing.T) (all []*container) {
	var secret, service, set node
	documents := yaml.NewDecoder(strings.NewReader(read(t, "kubernetes.yaml")))
	check(t, errors.Join(documents.Decode(&secret.value), documents.Decode(&service.value), documents.Decode(&set.value)))

	pod := set.at("spec.template.spec")
	spec := pod.at("containers").list()[0]
	volume := pod.at("volumes").list()[0]
	mount := spec.at("volumeMounts").list()[1]
	for _, pair := range [][2]node{
		{set.at("spec.serviceName"), service.at("metadata.name")},
		{service.at("spec.selector"), set.at("spec.template.metadata.labels")},
		{volume.at("secret.secretName"), secret.at("metadata.name")},
		{mount.at("name"), volume.at("name")},
	} {
		if pair[0].String() != pair[1].String() {
			t.Fatalf("the manifests refer to %s, but have %s", pair[0], pair[1])
		}
	}

	secrets := map[string]string{}
	for key := range secret.at("stringData").value.(map[string]any) {
		secrets[mount.at("mountPath").String()+"/"+key] = testnettest.NewSecret()
	}

	for i := range set.at("spec.replicas").value.(int) {
		name := fmt.Sprintf("%s-%d", set.at("metadata.name"), i)
		c := &container{
			dnsName: name + "." + service.at("metadata.name").String(), secrets: secrets,
			args: spec.at("args").words(), probe: spec.at("readinessProbe.exec.command").words()[1:],
		}
		for _, v := range spec.at("env").list() {
			value := v.at("value").String()
			if v.at("valueFrom.fieldRef.fieldPath").value == "metadata.name" {
				value = name
			}
			c.env = append(c.env, v.at("name").String()+"="+value)
		}
		all = append(all, c)
	}
	return all
}

func awaitOutput(t *testing.T, p testnettest.Peer, text string, args ...string) {
	t.Helper()
	testnettest.Poll(t, tiertest.Hang, fmt.Sprintf("%q prints %q", args, text), func() error {
		if code, out, errs := p.Run(args...); code != 0 || !strings.Contains(out, text) {
			return errors.New(out + errs)
		}
		return nil
	})
}
