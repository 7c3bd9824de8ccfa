package renew

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/hsmstore/protocol"
	"chancery/internal/safefile/userfile"
)

// install renews once as the timer would, and then installs that timer.
func (r *renewal) install(c *cobra.Command, holder *Holder) (result, error) {
	// This finds most mistakes before anything is changed, and a trial on Windows cannot show its messages.
	if _, err := holder.Due(c.Context(), r.API); err != nil {
		return result{}, fmt.Errorf("%w; no timer was installed", err)
	}

	t, err := r.timer(c, holder)
	if err != nil {
		return result{}, err
	}
	if err := t.try(c.Context(), c.ErrOrStderr()); err != nil {
		return result{}, fmt.Errorf("no timer was installed, because its trial failed: %w; it runs in %s, without a terminal and with few "+
			"variables, so give the reload command with full paths", err, t.folder)
	}

	renewed, err := Load(holder.certFile, holder.keyFile)
	if err != nil {
		return result{}, err
	}
	holder.Certificate = renewed.Certificate

	name, err := t.install(c.Context())
	if err != nil {
		return result{}, fmt.Errorf("the certificate was renewed, but no timer was installed: %w", err)
	}
	return result{Renewed: true, Reloaded: r.reload != "", Timer: name}, nil
}

// timer returns this command as a timer, with everything that it has found out, because a timer has no login.
func (r *renewal) timer(c *cobra.Command, holder *Holder) (timer, error) {
	program, err := os.Executable()
	if err != nil {
		return timer{}, err
	}
	if err := checkProgram(program); err != nil {
		return timer{}, err
	}
	file, err := filepath.Abs(holder.certFile)
	if err != nil {
		return timer{}, err
	}
	roots, err := r.lastingRoots(c, file)
	if err != nil {
		return timer{}, err
	}

	paths := [][2]string{{"--key", holder.keyFile}, {"--roots", roots}, {"--p12-password-file", r.passwordFile}}
	for _, other := range r.also {
		paths = append(paths, [2]string{"--also", other})
	}

	line := []string{program, "cert", "renew", file, "--server", r.API.Server}
	for _, flag := range paths {
		if flag[1] == "" {
			continue
		}
		path, err := filepath.Abs(flag[1])
		if err != nil {
			return timer{}, err
		}
		line = append(line, flag[0], path)
	}
	if r.reload != "" {
		line = append(line, "--reload", r.reload)
	}

	line, folder := surroundings(runtime.GOOS, line, file)
	return newTimer(file, line, folder, holder.Certificate.NotAfter.Sub(holder.Certificate.NotBefore)), nil
}

// lastingRoots returns the file of the roots. It copies the roots of a login, which disappear at logout.
func (r *renewal) lastingRoots(c *cobra.Command, certFile string) (string, error) {
	if r.API.Context == "" || r.API.Roots == "" || c.Flags().Changed("roots") {
		return r.API.Roots, nil
	}

	text, err := command.ReadFile(r.API.Roots)
	if err != nil {
		return "", err
	}
	roots := userfile.Output{Path: withExtension(certFile, ".roots.pem"), Kind: command.CAFile}
	return roots.Path, roots.Write(text)
}

// surroundings makes a line independent of where it was installed from, and of the scheduler that runs it.
func surroundings(system string, line []string, certFile string) (_ []string, folder string) {
	// Windows looks for programs and libraries in the working folder. Only the program's folder is known to be protected.
	if system == "windows" {
		return line, filepath.Dir(line[0])
	}
	return slices.Concat([]string{"/usr/bin/env", "-i"}, environment(), line), filepath.Dir(certFile)
}

// carried are the variables that a timer gets besides PATH: those that Go's HTTP client reads, and the user's home.
var carried = []string{"HOME", "HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy", "SSL_CERT_FILE", "SSL_CERT_DIR"}

func environment() []string {
	isRoot := os.Geteuid() == 0

	// Root's timer must not find a program that another user has put there.
	var folders []string
	for _, folder := range filepath.SplitList(os.Getenv("PATH")) {
		isUsable := filepath.IsAbs(folder) && (!isRoot || protocol.CheckProtected(folder) == nil)
		if isUsable && !slices.Contains(folders, folder) {
			folders = append(folders, folder)
		}
	}
	if len(folders) == 0 { // an empty PATH means the working folder
		folders = []string{"/usr/bin", "/bin"}
	}
	variables := []string{"PATH=" + strings.Join(folders, ":")}

	names := carried
	if !isRoot {
		names = append(slices.Clone(names), "XDG_RUNTIME_DIR") // for systemctl --user
	}
	for _, name := range names {
		// All users can read a timer's line, so the password of a proxy stays out of it.
		value := os.Getenv(name)
		hasPassword := strings.EqualFold(name, "HTTPS_PROXY") && strings.Contains(value, "@")
		if value != "" && !hasPassword {
			variables = append(variables, name+"="+value)
		}
	}
	return variables
}
