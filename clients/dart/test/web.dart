import 'package:skein_client/skein_client.dart';

import 'scene.dart';

// tests/clients/mobile.test.mjs uses the browser store in Chromium.
final Tests platformTests = {
  'there is no file store': (_) =>
      expectThrows<UnsupportedError>(() => Store.file('store')),
};
