# Publishes the version of package.json, and the site, when its tag is pushed: git tag v1.2.3 && git push origin v1.2.3
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/ci.yml
  # It runs the install scripts of the dev dependencies, so it has no right to publish.
  pack:
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - run: npm ci --no-audit --no-fund
      - run: node scripts/release-notes.mjs "$GITHUB_REF_NAME" > notes.md
      - run: npm pack
      - uses: actions/upload-artifact@v4
        with:
          name: package
          path: |
            *.tgz
            notes.md
          if-no-files-found: error
  publish:
    needs: pack
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write # the release on GitHub
      id-token: write # npm trusts this workflow, so there is no token; it also signs where the package was built
    steps:
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 24
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: package
      # The first version is published manually, because npm only lets an existing package trust a workflow.
      # Publishing it again would fail, and the GitHub release and the site would be skipped.
      - name: Publish to npm, unless the version is already there
        run: |
          version="${GITHUB_REF_NAME#v}"
          if [ "$(npm view "quorum-lock@$version" version 2>/dev/null)" = "$version" ]; then
            echo "quorum-lock@$version is already on npm"
          else
            npm publish ./*.tgz --provenance
          fi
      - run: gh release create "$GITHUB_REF_NAME" --notes-file notes.md
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
  site:
    needs: publish
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: read
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - run: npm ci --no-audit --no-fund
      - run: npm run site
      - uses: actions/upload-pages-artifact@v3
        with:
          path: docs/.vitepress/dist
      - id: deployment
        uses: actions/deploy-pages@v4
