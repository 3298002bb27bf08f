# One node of LogLog. Settings are variables, such as LOGLOG_ID: docs/reference/configuration.md.
#   docker build --tag loglog --file deploy/Dockerfile .
ARG NODE_IMAGE=docker.io/library/node:24-slim

FROM ${NODE_IMAGE} AS build
WORKDIR /loglog
COPY . .
# The AWS SDK becomes a dependency, so that pruning keeps its locked version.
RUN npm ci && npm run build \
 && npm pkg delete devDependencies peerDependencies peerDependenciesMeta \
 && npm pkg set 'dependencies.@aws-sdk/client-s3=*' \
 && npm prune --omit=dev \
 && rm -r dist/test dist/bench dist/examples

FROM ${NODE_IMAGE}
COPY --from=build /loglog/package.json /loglog/LICENSE /loglog/
COPY --from=build /loglog/node_modules /loglog/node_modules
COPY --from=build /loglog/dist /loglog/dist
RUN ln -s /loglog/dist/cli/main.js /usr/local/bin/loglog \
 && install --directory --owner=node --group=node --mode=0700 /var/lib/loglog

# The image has this user. As a number, so that Kubernetes can tell that it is not root.
USER 1000
# A new node then refuses a data directory that is not on a volume.
ENV NODE_ENV=production
ENV LOGLOG_DATA=/var/lib/loglog
# Each log syncs its own files, and Node.js has only 4 threads for file access by default.
ENV UV_THREADPOOL_SIZE=16
VOLUME /var/lib/loglog
# For clients, for the other nodes, and for clients if LOGLOG_LISTEN is not set.
EXPOSE 7600 7601 7609
ENTRYPOINT ["loglog"]
CMD ["serve"]
