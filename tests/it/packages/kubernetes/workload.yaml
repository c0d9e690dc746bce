# A pod that logs in with its service account, and writes secrets for ever. It logs the result of each write.
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: apps}
spec:
  serviceAccountName: web
  containers:
    - name: web
      image: localhost/strongroom:shell
      imagePullPolicy: Never
      env:
        - {name: STRONGROOM_ADDR, value: "https://strongroom.secrets.svc:8200"}
        - {name: STRONGROOM_CACERT, value: /identity/ca.crt}
      args:
        - sh
        - -ec
        - |
          STRONGROOM_TOKEN=$(strongroom write -field=token auth/kubernetes/login role=web jwt=@/identity/token)
          export STRONGROOM_TOKEN
          while busybox sleep 0.2; do
            number=$((number + 1))
            if strongroom write web/$number value=$number >/dev/null; then echo written $number; else echo failed $number; fi
          done
      volumeMounts: [{name: identity, mountPath: /identity}]
  restartPolicy: Never
  volumes:
    - name: identity
      projected:
        sources:
          - serviceAccountToken: {path: token, audience: strongroom}
          - secret: {name: strongroom-ca}
