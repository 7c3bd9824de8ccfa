# Sourced by the scripts that decrypt through PKCS #11.
. ./doc.carrier
chancery agent --token-file aws-2.token --socket "$PWD/agent.sock" --allow "$(id -u)=inbox" --cert inbox=inbox.pem > agent.log 2>&1 &
await $! grep Serving agent.log
export P11_KIT_SERVER_ADDRESS=unix:path=$PWD/agent.sock PKCS11_MODULE_PATH=$(echo /usr/lib/*/pkcs11/p11-kit-client.so)
