# Three peers that form one cluster, each with its embedded IPFS node. See docs/guide/shared-secret.md.
# A test runs peers with this environment and command. No real Kubernetes has run this file.
apiVersion: v1
kind: Secret
metadata:
  name: pinfold
stringData:
  secret: replace this by the output of openssl rand -hex 32
  # With this seed, each pod can act as any other, even after an eviction.
  key-seed: replace this by another output of openssl rand -hex 32
  api-password: replace this, too # too short to work
---
apiVersion: v1
kind: Service
metadata:
  name: pinfold
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: pinfold}
  ports:
    - {name: members, port: 9096}
    # These are not encrypted. Give them no Ingress, NodePort or LoadBalancer.
    - {name: api, port: 9094}
    - {name: proxy, port: 9095}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pinfold
spec:
  serviceName: pinfold
  replicas: 3 # list each pod in PINFOLD_PEERS
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: pinfold}
  template:
    metadata:
      labels: {app: pinfold}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables would look like settings
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: pinfold
          image: registry.example.org/pinfold # build the Dockerfile, and push it to your registry
          args: [up]
          env:
            - {name: PINFOLD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: PINFOLD_PEERS, value: "pinfold-0.pinfold,pinfold-1.pinfold,pinfold-2.pinfold"}
            - {name: PINFOLD_SECRET_FILE, value: /run/secrets/pinfold/secret}
            - {name: PINFOLD_KEY_SEED_FILE, value: /run/secrets/pinfold/key-seed}
            - {name: PINFOLD_GIVE, value: 10GB}
            - {name: PINFOLD_API_PASSWORD_FILE, value: /run/secrets/pinfold/api-password}
            - {name: PINFOLD_API_LISTEN, value: "0.0.0.0:9094"}
            - {name: PINFOLD_API_ALLOW_REMOTE, value: "true"}
            - {name: PINFOLD_API_URL, value: "http://127.0.0.1:9094"} # for kubectl port-forward; /metrics then needs the password
            - {name: PINFOLD_PROXY_LISTEN, value: "0.0.0.0:9095"}
            - {name: PINFOLD_PROXY_ALLOW_REMOTE, value: "true"}
          readinessProbe: # also passes while the peer waits for the others
            exec:
              command: [pinfold, health, --alive]
            timeoutSeconds: 20
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /run/secrets/pinfold, readOnly: true}
      volumes:
        - {name: secrets, secret: {secretName: pinfold}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
