/// The tests of what the conformance suite does not reach, for both platforms.
library;

import 'channel.dart';
import 'connection.dart';
import 'cursors.dart';
import 'io.dart' if (dart.library.js_interop) 'web.dart';
import 'move.dart';
import 'pages.dart';
import 'patience.dart';
import 'scene.dart';
import 'screens.dart';
import 'status.dart';
import 'store.dart';
import 'tabs.dart';
import 'users.dart';

Future<void> main() => run({
  ...connectionTests,
  ...moveTests,
  ...patienceTests,
  ...channelTests,
  ...screenTests,
  ...cursorTests,
  ...statusTests,
  ...storeTests,
  ...tabTests,
  ...userTests,
  ...pageTests,
  ...platformTests,
});
