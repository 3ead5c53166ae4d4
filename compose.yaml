# A peer that keeps its data in Kubo. See docs/guide/containers.md.
name: pinfold

services:
  pinfold:
    build: .
    image: pinfold
    pull_policy: build
    restart: unless-stopped
    init: true
    stop_grace_period: 1m
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    depends_on:
      kubo:
        condition: service_healthy
    environment:
      # These come from the file .env, or from your shell.
      PINFOLD_NAME: ${PINFOLD_NAME:?write the name of this peer into the file .env, as in PINFOLD_NAME=attic}
      PINFOLD_INVITE:
      PINFOLD_GIVE:
      PINFOLD_NETWORK_ANNOUNCE:
      TZ:

      # These two choose Kubo, which gives the files of all members to anybody who knows their CIDs.
      PINFOLD_IPFS_NODE: kubo
      PINFOLD_IPFS_API: /dns4/kubo/tcp/5001
      # Delete this line if you pin on that Kubo yourself.
      PINFOLD_IPFS_DEDICATED: "true"
      # The web page is not encrypted, so its port is published only to this machine.
      PINFOLD_API_LISTEN: 0.0.0.0:9094
      PINFOLD_API_ALLOW_REMOTE: "true"
      PINFOLD_API_URL: http://127.0.0.1:9094
    ports:
      - 9096:9096/tcp
      - 9096:9096/udp
      - 8082:8082/tcp # share links; closed until you run `pinfold share open`
      - 127.0.0.1:9094:9094/tcp
    volumes:
      - pinfold:/data

  kubo:
    image: ipfs/kubo:v0.43.2
    restart: unless-stopped
    stop_grace_period: 1m
    healthcheck:
      test: [CMD, ipfs, --api=/ip4/127.0.0.1/tcp/5001, id]
      interval: 10s
      start_period: 5m
    # Never publish port 5001. Everybody who reaches it can delete your data.
    ports:
      - 4001:4001/tcp
      - 4001:4001/udp
    volumes:
      - kubo:/data/ipfs
      - ./packaging/kubo-init.sh:/container-init.d/pinfold.sh:ro,z

volumes:
  pinfold:
  kubo:
