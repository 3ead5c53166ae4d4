# Three peers that form one cluster, each with its embedded IPFS node. See docs/guide/shared-secret.md.
name: pinfold-three

x-peer: &peer
  build: .
  restart: unless-stopped
  init: true
  stop_grace_period: 1m
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  PINFOLD_SECRET: ${PINFOLD_SECRET:?write the output of openssl rand -hex 32 into the file .env, as PINFOLD_SECRET}
  PINFOLD_PEERS: peer0,peer1,peer2
  PINFOLD_GIVE: ${PINFOLD_GIVE:-10GB}
  # The REST API and the IPFS proxy are not encrypted, so their ports are published only to this machine.
  # With PINFOLD_API_URL, /metrics needs the password, too.
  PINFOLD_API_PASSWORD: ${PINFOLD_API_PASSWORD:?write another output of openssl rand -hex 32 into the file .env, as PINFOLD_API_PASSWORD}
  PINFOLD_API_LISTEN: 0.0.0.0:9094
  PINFOLD_API_ALLOW_REMOTE: "true"
  PINFOLD_PROXY_LISTEN: 0.0.0.0:9095
  PINFOLD_PROXY_ALLOW_REMOTE: "true"

# Each peer has its own seed, so that none can act as another.
services:
  peer0:
    <<: *peer
    environment:
      <<: *settings
      PINFOLD_NAME: peer0
      PINFOLD_KEY_SEED: ${PEER0_SEED:?write another output of openssl rand -hex 32 into the file .env, as PEER0_SEED}
      PINFOLD_API_URL: http://127.0.0.1:9094
    ports: ["127.0.0.1:9094:9094", "127.0.0.1:9095:9095"]
    volumes: ["peer0:/data"]
  peer1:
    <<: *peer
    environment:
      <<: *settings
      PINFOLD_NAME: peer1
      PINFOLD_KEY_SEED: ${PEER1_SEED:?write another output of openssl rand -hex 32 into the file .env, as PEER1_SEED}
      PINFOLD_API_URL: http://127.0.0.1:9194
    ports: ["127.0.0.1:9194:9094", "127.0.0.1:9195:9095"]
    volumes: ["peer1:/data"]
  peer2:
    <<: *peer
    environment:
      <<: *settings
      PINFOLD_NAME: peer2
      PINFOLD_KEY_SEED: ${PEER2_SEED:?write another output of openssl rand -hex 32 into the file .env, as PEER2_SEED}
      PINFOLD_API_URL: http://127.0.0.1:9294
    ports: ["127.0.0.1:9294:9094", "127.0.0.1:9295:9095"]
    volumes: ["peer2:/data"]

volumes:
  peer0:
  peer1:
  peer2:
