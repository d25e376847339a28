/// The tests of what the conformance suite does not reach, for both platforms.
library;

import 'channel.dart';
import 'connection.dart';
import 'io.dart' if (dart.library.js_interop) 'web.dart';
import 'scene.dart';
import 'store.dart';

Future<void> main() =>
    run({...connectionTests, ...channelTests, ...storeTests, ...platformTests});
