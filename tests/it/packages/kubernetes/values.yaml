image: localhost/strongroom:first
imagePullPolicy: Never
tls: {secretName: strongroom-tls}
antiAffinity: preferred
kubernetesAuth: true
resources:
  limits: {cpu: 500m, memory: 512Mi}
seals:
  - type: static
    settings: {current_key_id: first, current_key: "file:///etc/strongroom/seal/key"}
extraVolumes: [{name: seal, secret: {secretName: seal}}]
extraVolumeMounts: [{name: seal, mountPath: /etc/strongroom/seal}]
