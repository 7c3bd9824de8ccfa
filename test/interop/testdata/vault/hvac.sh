cat doc.hvac - > client.py <<'END'
assert client.is_authenticated()
assert client.secrets.pki.list_roles()["data"]["keys"] == ["web"]
assert client.secrets.pki.read_ca_certificate().strip() == issued["issuing_ca"]
assert client.secrets.pki.read_certificate(issued["serial_number"])["data"]["certificate"] == issued["certificate"]
client.secrets.pki.revoke_certificate(issued["serial_number"])
client.auth.token.renew_self()
client.logout(revoke_token=True)
END
/usr/bin/python3 client.py > www.pem
serves www.pem www.example.internal
revoked www.pem
