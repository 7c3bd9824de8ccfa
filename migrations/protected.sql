-- The protected tables as each node has them in memory. A test compares them with the migrations, which explain the columns.
--
-- Nodes load these tables from an encrypted log, which no migration in SQL can read. So a new table or column here, and a migration
-- that changes their rows, needs code that converts the logs of released versions.

CREATE TABLE setting (
  name TEXT NOT NULL PRIMARY KEY,
  value BLOB NOT NULL
);

CREATE TABLE ledger_recovery (
  leaf INTEGER NOT NULL PRIMARY KEY
);

CREATE TABLE receipts (
  until BIGINT NOT NULL,
  last BLOB NOT NULL,
  list BLOB NOT NULL,
  PRIMARY KEY (until, last)
);

CREATE TABLE roster (
  id INTEGER NOT NULL PRIMARY KEY CHECK (id = 1),
  quorum SMALLINT NOT NULL
);

CREATE TABLE officer (
  name TEXT NOT NULL PRIMARY KEY,
  spki BLOB NOT NULL UNIQUE
);

CREATE TABLE roster_change (
  version BIGINT NOT NULL PRIMARY KEY,
  leaf BIGINT NOT NULL,
  roster BLOB NOT NULL,
  warrant BLOB NOT NULL
);

CREATE TABLE enrolment (
  id TEXT NOT NULL PRIMARY KEY,
  secret BLOB NOT NULL UNIQUE,
  name TEXT NOT NULL,
  roles TEXT NOT NULL,
  made_by TEXT NOT NULL,
  created BIGINT NOT NULL,
  expires BIGINT NOT NULL,
  state TEXT NOT NULL,
  leaf BIGINT NOT NULL DEFAULT 0
);

CREATE TABLE enrolment_passkey (
  credential BLOB NOT NULL PRIMARY KEY,
  enrolment TEXT NOT NULL REFERENCES enrolment (id),
  spki BLOB NOT NULL,
  label TEXT NOT NULL,
  made BIGINT NOT NULL
);

CREATE TABLE proposal (
  hash BLOB NOT NULL PRIMARY KEY,
  id TEXT NOT NULL UNIQUE,
  leaf BIGINT NOT NULL UNIQUE,
  state TEXT NOT NULL,
  expires BIGINT NOT NULL,
  proposal BLOB NOT NULL,
  parameters BLOB NOT NULL,
  signature BLOB,
  votes SMALLINT NOT NULL,
  grant_hash BLOB UNIQUE,
  grant_leaf BIGINT UNIQUE,
  node TEXT NOT NULL,
  end_leaf BIGINT UNIQUE,
  result BLOB,
  reason TEXT NOT NULL
);
CREATE INDEX proposal_state ON proposal (state, leaf);

CREATE TABLE vote (
  leaf BIGINT NOT NULL PRIMARY KEY,
  proposal BLOB NOT NULL REFERENCES proposal (hash),
  officer TEXT NOT NULL,
  spki BLOB NOT NULL,
  decision SMALLINT NOT NULL,
  signature BLOB NOT NULL,
  UNIQUE (proposal, officer),
  UNIQUE (proposal, spki)
);

CREATE TABLE machine (
  id TEXT NOT NULL PRIMARY KEY,
  name TEXT NOT NULL,
  kind TEXT NOT NULL,
  secret BLOB NOT NULL,
  issuer BLOB NOT NULL,
  roles TEXT NOT NULL,
  owner TEXT NOT NULL,
  created BIGINT NOT NULL,
  expires BIGINT NOT NULL,
  last_used BIGINT NOT NULL,
  revoked BIGINT NOT NULL,
  verifier BLOB,
  account TEXT NOT NULL DEFAULT '',
  account_ends BIGINT NOT NULL DEFAULT 0,
  token_life BIGINT NOT NULL DEFAULT 0,
  renewed_itself BIGINT NOT NULL DEFAULT 0,
  replaced BIGINT NOT NULL DEFAULT 0,
  adopted BIGINT NOT NULL DEFAULT 0
);
CREATE INDEX machine_secret ON machine (secret);

CREATE TABLE policy (
  kind TEXT NOT NULL,
  name TEXT NOT NULL,
  version BIGINT NOT NULL,
  state TEXT NOT NULL,
  document BLOB NOT NULL,
  author TEXT NOT NULL,
  made BIGINT NOT NULL,
  leaf BIGINT NOT NULL,
  PRIMARY KEY (kind, name, version)
);
CREATE UNIQUE INDEX policy_active ON policy (kind, name) WHERE state = 'active';

CREATE TABLE cli_login (
  id TEXT NOT NULL PRIMARY KEY,
  op BLOB NOT NULL,
  token BLOB NOT NULL UNIQUE,
  code TEXT UNIQUE,
  device TEXT NOT NULL,
  address TEXT NOT NULL,
  created BIGINT NOT NULL,
  expires BIGINT NOT NULL,
  kind TEXT NOT NULL,
  subject TEXT NOT NULL,
  entry BLOB NOT NULL,
  roles TEXT NOT NULL
);
CREATE INDEX cli_login_expires ON cli_login (expires);

CREATE TABLE token_state (
  id TEXT NOT NULL PRIMARY KEY,
  mark TEXT NOT NULL,
  expires BIGINT NOT NULL,
  keep BIGINT NOT NULL
);
CREATE INDEX token_state_keep ON token_state (keep);

CREATE TABLE console_session (
  id BLOB NOT NULL PRIMARY KEY,
  kind TEXT NOT NULL,
  subject TEXT NOT NULL,
  credential BLOB NOT NULL,
  entry BLOB NOT NULL,
  created BIGINT NOT NULL,
  seen BIGINT NOT NULL,
  stepped BIGINT NOT NULL,
  form TEXT NOT NULL,
  roles TEXT NOT NULL,
  op BLOB NOT NULL
);
CREATE INDEX console_session_seen ON console_session (seen);

CREATE TABLE console_challenge (
  hash BLOB NOT NULL PRIMARY KEY,
  expires BIGINT NOT NULL
);

CREATE TABLE hsm_key (
  id BLOB NOT NULL PRIMARY KEY,
  name TEXT NOT NULL UNIQUE,
  purpose SMALLINT NOT NULL,
  algorithm TEXT NOT NULL,
  spki BLOB NOT NULL,
  spki_hash BLOB NOT NULL UNIQUE,
  subject BLOB,
  origin TEXT NOT NULL,
  members TEXT NOT NULL,
  birth BIGINT NOT NULL,
  state TEXT NOT NULL DEFAULT 'born',
  adopted TEXT NOT NULL DEFAULT '',
  description TEXT NOT NULL DEFAULT '',
  confined SMALLINT NOT NULL DEFAULT 0
);

CREATE TABLE hsm_member (
  name TEXT NOT NULL PRIMARY KEY,
  serial TEXT NOT NULL UNIQUE,
  label TEXT NOT NULL,
  leaf BIGINT NOT NULL,
  replication TEXT NOT NULL DEFAULT 'wrap',
  standing TEXT NOT NULL DEFAULT 'active',
  role TEXT NOT NULL DEFAULT ''
);

CREATE TABLE hsm_recipient (
  name TEXT NOT NULL PRIMARY KEY,
  serial TEXT NOT NULL,
  label TEXT NOT NULL,
  removed SMALLINT NOT NULL,
  leaf BIGINT NOT NULL
);

CREATE TABLE hsm_backup (
  key_id BLOB NOT NULL,
  recipient TEXT NOT NULL,
  way SMALLINT NOT NULL,
  kek TEXT NOT NULL,
  blob BLOB NOT NULL,
  leaf BIGINT NOT NULL,
  PRIMARY KEY (key_id, recipient)
);

CREATE TABLE hsm_share (
  member TEXT NOT NULL,
  current SMALLINT NOT NULL,
  data TEXT NOT NULL,
  PRIMARY KEY (member, current)
);

CREATE TABLE hsm_user_share (
  member TEXT NOT NULL,
  current SMALLINT NOT NULL,
  data TEXT NOT NULL,
  PRIMARY KEY (member, current)
);

CREATE TABLE signing_count (
  key_spki BLOB NOT NULL,
  hour BIGINT NOT NULL,
  n BIGINT NOT NULL,
  PRIMARY KEY (key_spki, hour)
);

CREATE TABLE key_action (
  key_spki BLOB NOT NULL,
  action TEXT NOT NULL,
  PRIMARY KEY (key_spki, action)
);

CREATE TABLE issuer (
  name TEXT NOT NULL PRIMARY KEY,
  spki_hash BLOB NOT NULL UNIQUE,
  key_name TEXT NOT NULL,
  parent TEXT NOT NULL,
  der BLOB NOT NULL,
  crl_number BIGINT NOT NULL
);

CREATE TABLE issuer_pending (
  intent BIGINT NOT NULL PRIMARY KEY,
  name TEXT NOT NULL,
  key_name TEXT NOT NULL,
  parent TEXT NOT NULL,
  profile TEXT NOT NULL,
  requester TEXT NOT NULL,
  tbs BLOB NOT NULL
);

CREATE TABLE issuer_cross (
  spki_hash BLOB NOT NULL,
  signed_by TEXT NOT NULL,
  der BLOB NOT NULL,
  leaf BIGINT NOT NULL UNIQUE,
  above BLOB
);
CREATE INDEX issuer_cross_spki ON issuer_cross (spki_hash);

CREATE TABLE issuer_adopted (
  spki_hash BLOB NOT NULL PRIMARY KEY,
  leaf BIGINT NOT NULL UNIQUE,
  above BLOB NOT NULL,
  points TEXT NOT NULL
);

CREATE TABLE subordinate (
  leaf BIGINT NOT NULL PRIMARY KEY,
  issuer BLOB NOT NULL,
  name TEXT NOT NULL,
  der BLOB NOT NULL
);

CREATE TABLE revocation (
  issuer BLOB NOT NULL,
  serial BLOB NOT NULL,
  leaf BIGINT NOT NULL,
  reason SMALLINT NOT NULL,
  revoked_at BIGINT NOT NULL,
  not_after BIGINT NOT NULL,
  shard BIGINT NOT NULL DEFAULT 0,
  compromised_at BIGINT NOT NULL DEFAULT 0,
  listed_until BIGINT NOT NULL DEFAULT 0,
  key_id BLOB,
  client SMALLINT,
  PRIMARY KEY (issuer, serial)
);
CREATE INDEX revocation_issuer ON revocation (issuer, leaf);
CREATE INDEX revocation_key ON revocation (key_id);
CREATE INDEX revocation_leaf ON revocation (leaf);
CREATE INDEX revocation_shard ON revocation (issuer, shard, leaf);

CREATE TABLE hold_released (
  issuer BLOB NOT NULL,
  serial BLOB NOT NULL,
  shard BIGINT NOT NULL,
  leaf BIGINT NOT NULL,
  not_after BIGINT NOT NULL,
  PRIMARY KEY (issuer, serial)
);
CREATE INDEX hold_released_leaf ON hold_released (leaf);
CREATE INDEX hold_released_shard ON hold_released (issuer, shard, leaf);

CREATE TABLE blocked_key (
  spki_hash BLOB NOT NULL PRIMARY KEY,
  leaf BIGINT NOT NULL,
  blocked SMALLINT NOT NULL,
  reason TEXT NOT NULL,
  at BIGINT NOT NULL
);
CREATE INDEX blocked_key_leaf ON blocked_key (leaf);

CREATE TABLE lasting_certificate (
  issuer BLOB NOT NULL,
  serial BLOB NOT NULL,
  shard BIGINT NOT NULL,
  until BIGINT NOT NULL,
  PRIMARY KEY (issuer, serial)
);
CREATE INDEX lasting_certificate_shard ON lasting_certificate (issuer, shard, until);

CREATE TABLE crl_state (
  issuer BLOB NOT NULL,
  shard BIGINT NOT NULL,
  delta SMALLINT NOT NULL,
  begun BIGINT NOT NULL,
  number BIGINT NOT NULL,
  this_update BIGINT NOT NULL,
  next_update BIGINT NOT NULL,
  cover BIGINT NOT NULL,
  renew BIGINT NOT NULL,
  until BIGINT NOT NULL,
  base_number BIGINT NOT NULL,
  base_cover BIGINT NOT NULL,
  digest BLOB,
  PRIMARY KEY (issuer, shard, delta)
);

CREATE TABLE invitation (
  id TEXT NOT NULL PRIMARY KEY,
  password BLOB NOT NULL UNIQUE,
  provisioner TEXT NOT NULL,
  names TEXT NOT NULL,
  inviter TEXT NOT NULL,
  created BIGINT NOT NULL,
  expires BIGINT NOT NULL,
  entry BIGINT NOT NULL,
  ended BIGINT NOT NULL,
  serial TEXT NOT NULL,
  origin TEXT NOT NULL DEFAULT ''
);
CREATE INDEX invitation_entry ON invitation (entry);
CREATE INDEX invitation_expires ON invitation (expires);

CREATE TABLE acme_binding (
  id TEXT NOT NULL PRIMARY KEY,
  provisioner TEXT NOT NULL,
  mac BLOB NOT NULL,
  label TEXT NOT NULL,
  grp TEXT NOT NULL,
  reusable BOOLEAN NOT NULL,
  creator TEXT NOT NULL,
  created BIGINT NOT NULL,
  expires BIGINT NOT NULL,
  revoked BIGINT NOT NULL,
  accounts BIGINT NOT NULL,
  origin TEXT NOT NULL DEFAULT ''
);
CREATE INDEX acme_binding_created ON acme_binding (created, id);

CREATE TABLE acme_withdrawal (
  subject TEXT NOT NULL PRIMARY KEY,
  value TEXT NOT NULL,
  expires BIGINT NOT NULL
);
CREATE INDEX acme_withdrawal_expires ON acme_withdrawal (expires);

CREATE TABLE signing_check (
  subject BLOB NOT NULL,
  checker TEXT NOT NULL,
  checked_at BIGINT NOT NULL,
  PRIMARY KEY (subject, checker)
);
CREATE INDEX signing_check_age ON signing_check (checked_at);

CREATE TABLE tenant_key (
  id TEXT NOT NULL PRIMARY KEY,
  family TEXT NOT NULL,
  revision BIGINT NOT NULL,
  ends BIGINT NOT NULL,
  record TEXT NOT NULL
);
CREATE INDEX tenant_key_family ON tenant_key (family, ends);

CREATE TABLE tenant_name (
  name TEXT NOT NULL PRIMARY KEY,
  tenant TEXT NOT NULL REFERENCES tenant_key (id)
) WITHOUT ROWID;
CREATE INDEX tenant_name_tenant ON tenant_name (tenant);

CREATE TABLE ssh_revocation (
  entry BIGINT NOT NULL PRIMARY KEY,
  leaf BLOB NOT NULL
);
