extension StatusPage {
    static let style = #"""
        :root { color-scheme: light dark; --back: #f6f7f8; --card: #fff; --text: #20262c; --quiet: #66717b;
          --line: #e3e7ea; --good: #2f8f6b; --warn: #b57b10; --bad: #c4483f; --first: #3d84ad; --second: #c9803a }
        @media (prefers-color-scheme: dark) {
          :root { --back: #14181b; --card: #1d2327; --text: #dfe5e9; --quiet: #8b97a1; --line: #2c343a;
            --good: #58b892; --warn: #dba94a; --bad: #e0746b; --first: #68aed6; --second: #dfa05f }
        }
        * { box-sizing: border-box }
        body { margin: 0; background: var(--back); color: var(--text); font: 14px/1.5 system-ui, sans-serif;
          font-variant-numeric: tabular-nums }
        main { max-width: 1160px; margin: 0 auto; padding: 24px 20px 60px }
        header { display: flex; flex-wrap: wrap; align-items: center; gap: 10px 34px; margin-bottom: 18px }
        h1 { font-size: 19px; font-weight: 600; margin: 0; display: flex; align-items: center; gap: 10px }
        h2 { font-size: 13px; font-weight: 600; color: var(--quiet); margin: 22px 0 8px }
        .dot { width: 11px; height: 11px; border-radius: 50%; background: var(--good) }
        .warn .dot { background: var(--warn) }
        .bad .dot { background: var(--bad) }
        .fact { display: flex; flex-direction: column; line-height: 1.3 }
        .fact b { font-weight: 600; font-size: 16px }
        .quiet, .fact span { color: var(--quiet); font-size: 13px; font-weight: 400 }
        .card { background: var(--card); border: 1px solid var(--line); border-radius: 8px; overflow-x: auto }
        .check { border-left: 3px solid var(--warn); padding: 6px 14px; margin: 8px 0; background: var(--card);
          border-radius: 0 6px 6px 0; overflow-wrap: anywhere }
        .check.bad { border-color: var(--bad) }
        .check.busy { border-color: var(--first) }
        .check b { font-weight: 600 }
        .bar { height: 6px; min-width: 60px; margin: 4px 0; border-radius: 3px; background: var(--line);
          overflow: hidden }
        .bar i { display: block; height: 100%; background: var(--first) }
        .bar.warn i { background: var(--warn) }
        .bar.bad i { background: var(--bad) }
        .grid { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(340px, 100%), 1fr)); gap: 12px;
          align-items: start }
        .grid > .card { padding: 10px 14px }
        .title { display: flex; justify-content: space-between; gap: 12px; font-weight: 600 }
        .title > :first-child, td:first-child { overflow: hidden; text-overflow: ellipsis; white-space: nowrap }
        .title > :last-child { white-space: nowrap }
        summary { cursor: pointer; list-style: none }
        .disk { margin-top: 6px; font-size: 13px }
        .disk .title { font-weight: 400 }
        b.warn, span.warn { color: var(--warn) }
        b.bad, span.bad { color: var(--bad) }
        svg { display: block; width: 100%; height: 72px; border-bottom: 1px solid var(--line) }
        path { fill: none; stroke-width: 1.5; stroke-linecap: round; vector-effect: non-scaling-stroke }
        .first { stroke: var(--first); color: var(--first) }
        .second { stroke: var(--second); color: var(--second) }
        .third { stroke: var(--good); color: var(--good) }
        table { border-collapse: collapse; width: 100% }
        th, td { text-align: right; padding: 5px 14px; white-space: nowrap }
        th { font-size: 13px; font-weight: 500; color: var(--quiet); cursor: pointer }
        th, td:last-child { white-space: normal }
        th.chosen { color: var(--text) }
        td { border-top: 1px solid var(--line) }
        th:first-child, td:first-child { text-align: left; max-width: 320px }
        input, button { font: inherit; color: inherit; background: var(--card); border: 1px solid var(--line);
          border-radius: 6px; padding: 3px 10px; margin: 6px 0 }
        .log { padding: 8px 14px; font-size: 13px }
        .log div { display: flex; gap: 14px; padding: 2px 0; overflow-wrap: anywhere }
        .log time { color: var(--quiet); white-space: nowrap }
        """#
}
