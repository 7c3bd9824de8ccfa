package workloads

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin/workload"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/connection"
	"chancery/internal/egress"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/textfile"
)

// proof is the body of a login.
type proof struct {
	Role     string `json:"role,omitzero"`
	JWT      string `json:"jwt,omitzero"`
	RoleID   string `json:"role_id,omitzero"`
	SecretID string `json:"secret_id,omitzero"`
}

type loginAnswer struct {
	Errors []string `json:"errors"`
	Auth   struct {
		Token   string `json:"client_token"`
		Seconds int64  `json:"lease_duration"`
	} `json:"auth"`
}

// processCredentials is what AWS's tools read (AWS SDKs and Tools Reference Guide, "Process credential provider").
type processCredentials struct {
	Version         int
	AccessKeyID     string `json:"AccessKeyId"`
	SecretAccessKey string
	SessionToken    string
	Expiration      time.Time
}

func tokenCommand() *cobra.Command {
	var to connection.Target
	var role, jwtFile string
	var aws bool
	c := &cobra.Command{
		Use: "token LOGIN", Short: "Log a program in, and print its temporary token", Args: cobra.ExactArgs(1),
		Long: "LOGIN is the path of a login, such as k8s. A pod or job gives --role and --jwt-file. A service account uses either the\n" +
			"login approle, with its name as --role and with --token-file, or the login cert, with --client-cert and --client-key.",
		Example: "  chancery workload token k8s --role web --jwt-file /var/run/secrets/chancery/token",
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		path := strings.TrimPrefix(strings.Trim(args[0], "/"), "auth/")
		if workload.CheckPath(path) != nil {
			return exit.Errorf(exit.Usage, "%s is not the path of a login; chancery workload list shows them", plaintext.Visible(args[0]))
		}
		if err := to.Resolve(connection.Options{Vouched: jwtFile != ""}); err != nil {
			return err
		}

		p, err := proofOf(&to, role, jwtFile, c.InOrStdin())
		if err != nil {
			return err
		}
		answer, err := logIn(c.Context(), &to, path, p)
		if err != nil {
			return err
		}

		token := answer.Auth.Token
		if !aws {
			return plaintext.Printf(c.OutOrStdout(), "%s\n", token)
		}

		ends := time.Now().Add(time.Duration(answer.Auth.Seconds) * time.Second).UTC().Truncate(time.Second)
		return json.MarshalWrite(c.OutOrStdout(), processCredentials{1, "CHANCERYSHORTTOKEN00", token, token, ends})
	}

	to.Flags(c.Flags())
	c.Flags().StringVar(&role, "role", "", "`NAME` of the login's role, or of the service account")
	c.Flags().StringVar(&jwtFile, "jwt-file", "", "`FILE` with the token of the pod or job; - is standard input")
	c.Flags().BoolVar(&aws, "aws", false, "print credentials for the AWS KMS API, as credential_process reads them")
	return command.NeedsNone(c, "it is how a program gets its permissions")
}

// maxText bounds a JWT and an answer, in bytes.
const maxText = 64 << 10

func proofOf(to *connection.Target, role, jwtFile string, stdin io.Reader) (p proof, err error) {
	var jwt []byte
	switch {
	case jwtFile == "-":
		jwt, err = io.ReadAll(io.LimitReader(stdin, maxText))
	case jwtFile != "":
		jwt, err = command.ReadFile(jwtFile)
	case to.ClientCert != "":
		return proof{Role: role}, nil
	case role == "" || to.Credential == connection.Credential{}:
		return p, exit.Errorf(exit.Usage,
			"give --jwt-file, or --role with --token-file, or --client-cert; see chancery workload token --help")
	default:
		p.RoleID = role
		p.SecretID, err = to.Bearer()
		return p, err
	}

	if err != nil {
		return p, err
	}

	return proof{Role: role, JWT: strings.TrimSpace(string(textfile.Text(jwt)))}, nil
}

func logIn(ctx context.Context, to *connection.Target, path string, p proof) (answer loginAnswer, err error) {
	body, err := json.Marshal(p)
	if err != nil {
		return answer, err
	}

	transport, err := to.Transport()
	if err != nil {
		return answer, err
	}

	url := strings.TrimSuffix(to.Server, "/") + "/v1/auth/" + path + "/login"
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil || r.URL.Scheme != "https" {
		return answer, exit.Errorf(exit.Usage, "--server %q is not an https URL", to.Server)
	}

	response, err := egress.Client(transport, time.Minute).Do(r)
	if err != nil {
		return answer, fmt.Errorf("contacting %s: %w; check the address, and give the root with --roots", to.Server, exit.RootCause(err))
	}
	defer response.Body.Close()

	if json.UnmarshalRead(io.LimitReader(response.Body, maxText), &answer) != nil || answer.Auth.Token == "" && answer.Errors == nil {
		return answer, fmt.Errorf("%s did not answer the login, but sent the status %d", to.Server, response.StatusCode)
	}
	if answer.Auth.Token != "" {
		return answer, nil
	}

	code := exit.Auth
	if response.StatusCode >= http.StatusInternalServerError {
		code = exit.Failure
	}

	return answer, exit.Errorf(code, "%s", plaintext.Visible(strings.Join(answer.Errors, "; ")))
}
