package interop

import (
	"bytes"
	"crypto/sha256"
	"encoding/json/v2"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/goccy/go-yaml"

	"chancery/test/fake/idp"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
)

var (
	actionFolder  = repo.Path("deploy", "github-action")
	componentFile = repo.Path("deploy", "gitlab-component", "templates", "sign.yml")
)

// ciService stands in for GitHub or GitLab: it issues ID tokens, serves an archive of the client, and runs the steps of a job.
type ciService struct {
	issuer *idp.Issuer
	server *httptest.Server

	archive      []byte // of the client
	clientSHA256 string
	minting      sync.Mutex // for the claims of issuer
}

// packClient returns an archive of a program, with the layout that deploy/dist.sh writes.
func packClient(t *testing.T, client string) []byte {
	const name = "chancery-sign_1.0.0_linux-amd64"
	stage := t.TempDir()
	program.Must(t, nil, "install", "-D", client, filepath.Join(stage, name, "chancery-sign"))
	program.Must(t, []string{"GZIP=-1"}, "tar", "-C", stage, "-czf", filepath.Join(stage, "client.tar.gz"), name)
	return must1(os.ReadFile(filepath.Join(stage, "client.tar.gz")))
}

func newCIService(t *testing.T) *ciService {
	archive := packClient(t, program.Signer(t))
	ci := &ciService{issuer: idp.New(t), archive: archive, clientSHA256: fmt.Sprintf("%x", sha256.Sum256(archive))}
	mux := http.NewServeMux()
	mux.HandleFunc("/client.tar.gz", func(w http.ResponseWriter, _ *http.Request) { w.Write(archive) })
	mux.HandleFunc("/id-token", func(w http.ResponseWriter, r *http.Request) {
		// The job's secret for this service says which job it is.
		repository, ref, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), "@")
		token := ci.idToken(map[string]any{
			"aud": r.URL.Query().Get("audience"), "sub": "repo:" + repository + ":ref:" + ref, "repository": repository, "ref": ref,
			"event_name": "push",
		})
		w.Write(must1(json.Marshal(map[string]string{"value": token})))
	})

	ci.server = httptest.NewServer(mux)
	t.Cleanup(ci.server.Close)
	return ci
}

func (ci *ciService) idToken(claims map[string]any) string {
	ci.minting.Lock()
	defer ci.minting.Unlock()
	ci.issuer.Claims = claims
	return ci.issuer.Token()
}

// githubVariables returns what GitHub gives a job that has the permission id-token: write.
func (ci *ciService) githubVariables(repository, tag string) []string {
	return []string{
		"GITHUB_ACTIONS=true", "ACTIONS_ID_TOKEN_REQUEST_URL=" + ci.server.URL + "/id-token?api-version=2.0",
		"ACTIONS_ID_TOKEN_REQUEST_TOKEN=" + repository + "@refs/tags/" + tag,
	}
}

// job is one run of a workflow.
type job struct {
	dir, repository, tag string
	inputs               map[string]any // in place of those of the workflow
}

// declaredInputs are those of an action or a component.
type declaredInputs map[string]struct{ Default any }

// resolve adds the defaults to some inputs, and refuses those that are not declared.
func (declared declaredInputs) resolve(t *testing.T, given ...map[string]any) map[string]any {
	t.Helper()
	all := map[string]any{}
	for name, input := range declared {
		all[name] = input.Default
	}

	for _, some := range given {
		maps.Copy(all, some)
	}
	if len(all) != len(declared) {
		t.Fatalf("some of the inputs %v are not declared", given)
	}
	return all
}

// interpolate replaces each expression in a text by the value of its name.
func interpolate(t *testing.T, expression *regexp.Regexp, text string, values map[string]any) string {
	t.Helper()
	return expression.ReplaceAllStringFunc(text, func(match string) string {
		value := values[expression.FindStringSubmatch(match)[1]]
		if value == nil {
			t.Fatalf("%s has no value", match)
		}
		return fmt.Sprint(value)
	})
}

func fromYAML[T any](t *testing.T, text []byte) (parsed T) {
	t.Helper()
	if err := yaml.Unmarshal(text, &parsed); err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	return parsed
}

// shell returns a command that has only the variables of its job, and no chancery-sign.
func (j job) shell(t *testing.T, script string, env []string) *exec.Cmd {
	c := exec.CommandContext(t.Context(), "bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", script)
	c.Dir = j.dir
	c.Env = append([]string{"PATH=/usr/bin:/bin", "HOME=" + t.TempDir(), "TMPDIR=" + t.TempDir()}, env...)
	return c
}

var (
	githubContext = regexp.MustCompile(`\$\{\{ ([\w.]+) \}\}`)
	githubInput   = regexp.MustCompile(`\$\{\{ inputs\.([\w-]+) \}\}`)
	gitlabInput   = regexp.MustCompile(`\$\[\[ inputs\.([\w-]+) \]\]`)
)

// github returns the last step of a workflow: its own script, or the step of the action that it calls.
func (ci *ciService) github(t *testing.T, workflow string, j job) *exec.Cmd {
	type step struct {
		Run  string
		With map[string]any
		Env  map[string]string
	}
	steps := fromYAML[struct {
		Jobs map[string]struct{ Steps []step }
	}](t, []byte(workflow)).Jobs["sign"].Steps

	if last := steps[len(steps)-1]; last.Run != "" {
		env := append(ci.githubVariables(j.repository, j.tag), "GITHUB_REF_NAME="+j.tag, "GITHUB_ACTOR=ada")
		for name, value := range last.Env {
			env = append(env, name+"="+value)
		}
		return j.shell(t, last.Run, env)
	}

	action := fromYAML[struct {
		Inputs declaredInputs
		Runs   struct{ Steps []step }
	}](t, must1(os.ReadFile(filepath.Join(actionFolder, "action.yml"))))

	contexts := map[string]any{
		"github.ref_name": j.tag, "github.actor": "ada",
		"vars.CHANCERY_CLIENT_URL": ci.server.URL + "/client.tar.gz", "vars.CHANCERY_CLIENT_SHA256": ci.clientSHA256,
	}
	inputs := action.Inputs.resolve(t, steps[len(steps)-1].With, j.inputs)
	for name, value := range inputs {
		inputs[name] = interpolate(t, githubContext, fmt.Sprint(value), contexts)
	}

	own := action.Runs.Steps[0]
	if strings.Contains(own.Run, "${{") {
		t.Errorf("the action pastes an expression into its script: %s", own.Run)
	}

	env := append(ci.githubVariables(j.repository, j.tag), "GITHUB_ACTION_PATH="+actionFolder)
	for name, value := range own.Env {
		env = append(env, name+"="+interpolate(t, githubInput, value, inputs))
	}
	return j.shell(t, own.Run, env)
}

// component is the GitLab component: its inputs, and its one job.
type component struct {
	inputs declaredInputs
	job    componentJob
}

type componentJob struct {
	Script    []string
	Variables map[string]string
	IDTokens  map[string]struct{ Aud string } `yaml:"id_tokens"`
}

func readComponent(t *testing.T) (c component) {
	header, body, _ := bytes.Cut(must1(os.ReadFile(componentFile)), []byte("\n---\n"))
	c.inputs = fromYAML[struct {
		Spec struct{ Inputs declaredInputs }
	}](t, header).Spec.Inputs
	c.job = fromYAML[map[string]componentJob](t, body)["$[[ inputs.job-name ]]"]
	return c
}

// gitlab returns the script of a pipeline's job: the job's own script, or the included component's script.
func (ci *ciService) gitlab(t *testing.T, pipeline string, j job) *exec.Cmd {
	parsed := fromYAML[struct {
		Include []struct{ Inputs map[string]any }
		Sign    componentJob
	}](t, []byte(pipeline))

	c := component{job: parsed.Sign}
	var inputs map[string]any
	if len(parsed.Include) > 0 {
		c = readComponent(t)
		inputs = c.inputs.resolve(t, parsed.Include[0].Inputs, j.inputs)
	}

	predefined := map[string]string{
		"CI_COMMIT_REF_NAME": j.tag, "GITLAB_USER_LOGIN": "ada",
		"CHANCERY_CLIENT_URL": ci.server.URL + "/client.tar.gz", "CHANCERY_CLIENT_SHA256": ci.clientSHA256,
	}
	env := []string{"GITLAB_CI=true", "CI_COMMIT_REF_NAME=" + j.tag, "GITLAB_USER_LOGIN=ada"}
	for name, value := range c.job.Variables {
		value = os.Expand(interpolate(t, gitlabInput, value, inputs), func(variable string) string { return predefined[variable] })
		env = append(env, name+"="+value)
	}

	for name, token := range c.job.IDTokens {
		env = append(env, name+"="+ci.idToken(map[string]any{
			"aud": interpolate(t, gitlabInput, token.Aud, inputs), "sub": "project_path:" + j.repository + ":ref_type:tag:ref:" + j.tag,
			"project_path": j.repository, "ref_path": "refs/tags/" + j.tag, "ref_protected": "true",
		}))
	}

	// A script must not rely on the runner to stop it in the middle of a block.
	return j.shell(t, "set +e\n"+strings.Join(c.job.Script, "\n"), env)
}
