# Configuration of chancery. An omitted setting has its default: chancery config show
# names each value and where it comes from. All settings: /usr/share/doc/chancery/docs/reference/settings.md

public_url: https://ca.example.internal   # where clients reach ACME, API and console; its host goes into certificates

features: [acme, signing]                 # all others are off

hsm:
  signer: /run/chancery-hsm/socket                  # keeps the PINs from the server, in /etc/chancery/pins: docs/operating/signer.md
  members:
    - name: alpha
      uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-alpha
      pin: credential:alpha-pin                     # the file /etc/chancery/pins/alpha-pin
      # The security officer's PIN: a file that exists only during a ceremony, "shares:" (officers hold it), or device (vendor's quorum).
      so_pin: file:/run/chancery-hsm/so-pins/alpha-so-pin
    # - name: beta                                  # a second HSM, which takes over when the first fails
    #   uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-beta
    #   pin: credential:beta-pin
    #   so_pin: file:/run/chancery-hsm/so-pins/beta-so-pin
    # - name: notary                                # a token that only signs the audit log, with a PIN of its own
    #   uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-notary
    #   pin: credential:notary-pin
    #   role: checkpoint
    # - name: vault                                 # for an offline root: signs only while officers have activated it
    #   uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-vault
    #   pin: "shares:"
    #   so_pin: "shares:"
    #   role: offline
  # backups:                                        # tokens that can restore the keys: chancery init --designate far
  #   - name: far
  #     uri: pkcs11:module-path=/usr/lib/softhsm/libsofthsm2.so;token=ca-far
  #     pin: credential:far-pin
  #     so_pin: file:/run/chancery-hsm/so-pins/far-so-pin

# backup:                                           # the database, the journals and the wrapped keys, every day
#   encrypt_to: [/etc/chancery/recovery.key.pub]    # from chancery backup new-key
#   to:
#     - name: other-site
#       folder: /var/backups/chancery               # mount another site here; the unit must allow any other folder (ReadWritePaths)

# database: postgres://chancery@/chancery?host=/run/postgresql   # default: SQLite in /var/lib/chancery

# ledger:
#   journal: /srv/other-disk/chancery/intents       # default: /var/lib/chancery-journal; best on a different disk from the database
#   anchors:
#     - file:/srv/other-disk/chancery/checkpoints
#     - syslog:udp:loghost:514                      # each signed checkpoint, out of this machine's reach
#   secret: credential:database-secret              # instead of the file that init creates beside the journal
#   retain_personal: 7y                             # then clients' addresses and the like are erased

# listen:
#   https: 0.0.0.0:443                              # ACME, API and console
#   http: 0.0.0.0:80                                # CRLs and issuer certificates
#   metrics: 127.0.0.1:9190                         # Prometheus; no access control

# acme:
#   validation:
#     resolvers: [10.0.0.53:53]                     # default: the system's
#     allow_networks: [127.0.0.0/8]                 # besides public and private addresses
