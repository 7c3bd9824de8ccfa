package vault

import (
	"cmp"
	"net/http"
	"strconv"
	"time"

	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
)

// apiVersion is the release of Vault that the answers follow. Clients choose their requests by it.
const apiVersion = "2.0.0+chancery"

// statusPaths need no token, and their answers have no envelope. The server is sealed while it is not ready.
var statusPaths = map[string]func(*server, *http.Request) (any, error){
	"sys/health":      (*server).health,
	"sys/seal-status": (*server).sealStatus,
	"sys/init":        func(*server, *http.Request) (any, error) { return initAnswer{Initialized: true}, nil },
	"sys/leader":      func(*server, *http.Request) (any, error) { return leaderAnswer{}, nil },
}

type initAnswer struct {
	Initialized bool `json:"initialized"`
}

// leaderAnswer is the answer of a Vault without standby nodes: every node serves.
type leaderAnswer struct {
	HA                 bool      `json:"ha_enabled"`
	IsSelf             bool      `json:"is_self"`
	ActiveTime         time.Time `json:"active_time"`
	Address            string    `json:"leader_address"`
	ClusterAddress     string    `json:"leader_cluster_address"`
	PerformanceStandby bool      `json:"performance_standby"`
	LastRemoteWAL      int       `json:"performance_standby_last_remote_wal"`
}

// state is what the answers of sys/health and sys/seal-status share.
type state struct {
	Initialized bool   `json:"initialized"`
	Sealed      bool   `json:"sealed"`
	Version     string `json:"version"`
	ClusterName string `json:"cluster_name"`
	ClusterID   string `json:"cluster_id"`
}

func (s *server) state(r *http.Request) state {
	return state{Initialized: true, Sealed: s.Ready(r.Context()) != nil, Version: apiVersion, ClusterName: "chancery"}
}

type healthAnswer struct {
	state
	Standby                bool   `json:"standby"`
	PerformanceStandby     bool   `json:"performance_standby"`
	PerformanceReplication string `json:"replication_performance_mode"`
	RecoveryReplication    string `json:"replication_dr_mode"`
	Time                   int64  `json:"server_time_utc"`
	Enterprise             bool   `json:"enterprise"`
	EchoDuration           int    `json:"echo_duration_ms"`
	ClockSkew              int    `json:"clock_skew_ms"`
	CanaryAge              int    `json:"replication_primary_canary_age_ms"`
}

// health lets the caller choose the status of each state. Vault's other parameters are for states that do not occur here.
func (s *server) health(r *http.Request) (any, error) {
	out := healthAnswer{state: s.state(r), PerformanceReplication: "disabled", RecoveryReplication: "disabled", Time: time.Now().Unix()}
	code := cmp.Or(r.URL.Query().Get("activecode"), "200")
	if out.Sealed {
		code = cmp.Or(r.URL.Query().Get("sealedcode"), "503")
	}
	status, _ := strconv.Atoi(code) // anything but a number is out of range
	if status < 200 || status > 599 {
		return nil, kms.Refuse(refusal.Invalid, "activecode and sealedcode must be 200 to 599")
	}
	return gateway.WithStatus{Status: status, Body: out}, nil
}

type sealAnswer struct {
	state
	Type         string `json:"type"`
	Threshold    int    `json:"t"`
	Shares       int    `json:"n"`
	Progress     int    `json:"progress"`
	Nonce        string `json:"nonce"`
	BuildDate    string `json:"build_date"`
	Migration    bool   `json:"migration"`
	RecoverySeal bool   `json:"recovery_seal"`
	Storage      string `json:"storage_type"`
}

func (s *server) sealStatus(r *http.Request) (any, error) {
	return sealAnswer{state: s.state(r), Type: "pkcs11", Storage: "chancery"}, nil
}
