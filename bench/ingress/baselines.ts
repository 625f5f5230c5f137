/** HAProxy and nginx configured like Wherry: TLS, HTTP/1.1 and HTTP/2, one thread, and backend keep-alive. */
export interface BaselineSetup {
  /** A dedicated directory with tls.crt and tls.key. For HAProxy, tls.pem contains both. */
  readonly directory: string;
  readonly port: number;
  readonly backendPort: number;
}

export interface Baseline {
  readonly name: string;
  readonly program: string;
  config(setup: BaselineSetup): string;
  command(configPath: string, setup: BaselineSetup): readonly string[];
}

const haproxy: Baseline = {
  name: "HAProxy",
  program: "haproxy",
  config: ({ directory, port, backendPort }) => `
global
  nbthread 1
  maxconn 8000
defaults
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 60s
  http-reuse always
  option forwardfor
frontend web
  bind 127.0.0.1:${port} ssl crt ${directory}/tls.pem alpn h2,http/1.1
  http-request set-header X-Forwarded-Proto https
  http-request set-header X-Request-ID %[uuid()]
  default_backend app
backend app
  server one 127.0.0.1:${backendPort}
`,
  command: (configPath) => ["-f", configPath, "-db"],
};

const nginx: Baseline = {
  name: "nginx",
  program: "nginx",
  config: ({ directory, port, backendPort }) => `
daemon off;
master_process off;
worker_processes 1;
pid ${directory}/nginx.pid;
error_log stderr error;
events { worker_connections 8000; }
http {
  access_log off;
  client_body_temp_path ${directory}/body; proxy_temp_path ${directory}/proxy; fastcgi_temp_path ${directory}/fastcgi;
  uwsgi_temp_path ${directory}/uwsgi; scgi_temp_path ${directory}/scgi;
  keepalive_requests 1000000000;
  upstream app { server 127.0.0.1:${backendPort}; keepalive 256; keepalive_requests 1000000000; }
  server {
    listen 127.0.0.1:${port} ssl http2;
    ssl_certificate ${directory}/tls.crt;
    ssl_certificate_key ${directory}/tls.key;
    ssl_protocols TLSv1.2 TLSv1.3;
    location / {
      proxy_pass http://app;
      proxy_http_version 1.1;
      proxy_set_header Connection "";
      proxy_set_header Host $http_host;
      proxy_set_header X-Request-ID $request_id;
      proxy_set_header X-Real-IP $remote_addr;
      proxy_set_header X-Forwarded-For $remote_addr;
      proxy_set_header X-Forwarded-Proto $scheme;
    }
  }
}
`,
  command: (configPath, { directory }) => ["-c", configPath, "-p", directory],
};

export const baselines: readonly Baseline[] = [haproxy, nginx];
