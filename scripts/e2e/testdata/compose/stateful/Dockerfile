FROM busybox:1.36
COPY log /data/log
VOLUME /data
